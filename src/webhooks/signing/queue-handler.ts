import { describeWithCauses } from '../../base/errors/describe-error.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { assertNoError } from '../../base/errors/returned-error.ts'
import { parseWebhook } from './verify.ts'

/** A message that a queue sends to its target. */
export interface PushedMessage<Data> {
  id: number
  /** The name of the queue. */
  queue: string
  type: string | null
  key: string | null
  /** The number of this attempt, from 1. */
  attempt: number
  maxAttempts: number
  sentAt: Date
  headers: Record<string, string> | null
  data: Data
}

/**
 * The return value of a function, if the message isn't simply done: `retry` it later (default: after the message's
 * own backoff), or `fail` it.
 */
export type PushedOutcome =
  | { outcome: 'ack' }
  | { outcome: 'retry'; delayMs?: number; error?: string }
  | { outcome: 'fail'; reason: string }

/** Handles a message. The signal aborts when nobody is waiting for the response any more. */
export type PushedMessageHandler<Data> = (
  message: PushedMessage<Data>,
  context: { signal: AbortSignal },
) => Promise<PushedOutcome | void> | PushedOutcome | void

/** Despite the types, the secret is often an environment variable that isn't set. */
const noSecret =
  'the secret is missing: set the environment variable that you pass to createQueueHandler, such as EMAILS_SECRET. ' +
  'This prints a new one: npx millrace queues configure <queue> --target <url> --secret "whsec_$(openssl rand -base64 32)"'

/**
 * Turns a function into the endpoint for a queue's target. It verifies each request, calls the function with the message,
 * and responds with the outcome. If the function returns, the message is done. If it throws, the message is retried. A
 * message can arrive more than once.
 *
 * @param secret the secret of the queue's target; pass several while you change it
 * @returns a fetch handler that never rejects
 * @example
 * export const POST = createQueueHandler<{ to: string }>(process.env.EMAILS_SECRET!, async ({ data }) => {
 *   await sendEmail(data.to)
 * })
 */
export function createQueueHandler<Data = unknown>(
  secret: string | readonly string[],
  handler: PushedMessageHandler<Data>,
): (request: Request) => Promise<Response> {
  return async (request) => {
    if (request.method !== 'POST') return new Response(null, { status: 405, headers: { allow: 'POST' } })
    try {
      const secrets = [secret].flat()
      if (secrets.length === 0 || !secrets.every(Boolean)) throw new Error(noSecret)
      const body = new Uint8Array(await request.arrayBuffer())
      const { payload } = await parseWebhook<PushedMessage<Data> & { sentAt: string }>({
        secrets,
        headers: request.headers,
        body,
      })
      const message = { ...payload, sentAt: new Date(payload.sentAt) }
      return answerTo((await handler(message, { signal: request.signal })) ?? { outcome: 'ack' })
    } catch (error) {
      if (isMillraceError(error) && error.code === 'WEBHOOK_INVALID')
        return Response.json({ code: error.code, detail: error.message }, { status: 401 })
      return stated(500, { outcome: 'retry', error: describeWithCauses(error) })
    }
  }
}

function answerTo(returned: PushedOutcome): Response {
  assertNoError(returned, 'the result of the handler')
  // any other return value means that the message is done
  if (returned.outcome === 'fail')
    return stated(422, { outcome: 'fail', reason: describeWithCauses(returned.reason) })
  if (returned.outcome !== 'retry') return new Response(null, { status: 204 })
  const { delayMs, error } = returned
  const headers = delayMs === undefined ? undefined : { 'retry-after': String(Math.ceil(delayMs / 1000)) }
  return stated(503, { outcome: 'retry', delayMs, error: error && describeWithCauses(error) }, headers)
}

/** Millrace reads the outcome from the body. The status has the same meaning for everyone else. */
function stated(status: number, outcome: PushedOutcome, headers?: Record<string, string>): Response {
  return Response.json(outcome, { status, headers })
}
