import { describeError } from '../../base/errors/describe-error.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'
import { parseData } from '../../base/json/parse-data.ts'
import { keptHeaders } from '../../webhooks/sending/answer-headers.ts'
import type { SendAnswer, Sender } from '../../webhooks/sending/sender.ts'

/** A signed request that would have gone to an endpoint. */
export interface CapturedWebhook {
  url: string
  /** Names in lower case. */
  headers: Record<string, string>
  body: string
  /** The parsed body: `{ type, timestamp, data }` in the standard format. Undefined if it isn't JSON. */
  payload: unknown
}

/** An attempt to deliver a webhook. */
export interface DeliveredWebhook extends CapturedWebhook {
  /** What `respond` answered; null: it threw. */
  status: number | null
}

/** Answers for an endpoint, with a status or a response. Throwing counts as a failed connection. */
export type Respond = (webhook: CapturedWebhook) => number | Response | Promise<number | Response>

const token: SendAnswer = {
  kind: 'answer',
  status: 200,
  retryAfter: null,
  body: '{"access_token":"test-token"}',
  durationMs: 0,
}

/** A sender that adds each webhook to a list, and sends nothing. It grants every request for an OAuth 2 token. */
export function captureWebhooks(delivered: DeliveredWebhook[], respond: Respond = () => 200): Sender {
  return {
    async send({ url, headers, body: sent }) {
      const body = typeof sent === 'string' ? sent : new TextDecoder().decode(sent)
      if (headers['webhook-id'] === undefined && body.startsWith('grant_type=')) return token
      const payload = unlessThrown(() => parseData(body))
      const attempt: DeliveredWebhook = { url, headers, body, payload, status: null }
      delivered.push(attempt)
      try {
        const answer = await respond(attempt)
        const response = typeof answer === 'number' ? new Response(null, { status: answer }) : answer
        const { status } = response
        attempt.status = status
        return {
          kind: 'answer',
          status,
          retryAfter: response.headers.get('retry-after'),
          headers: keptHeaders(response.headers),
          body: await response.text(),
          durationMs: 0,
        }
      } catch (error) {
        return {
          kind: 'error',
          reason: 'connect',
          message: describeError(error).slice(0, 300),
          durationMs: 0,
        }
      }
    },
    async close() {},
  }
}
