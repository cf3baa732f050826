import { MillraceError } from '../../base/errors/millrace-error.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'
import { startDeadline } from '../../base/ports/deadline.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { formatRing, type Ring } from './ring.ts'
import { createRingSigner, ringHeaders, toleranceS } from './ring-signature.ts'

/** What {@link ringDoorbell} takes. */
export interface RingOptions {
  /** MILLRACE_DOORBELL_URL: the forwarder's address, `/doorbell` where it names no path. */
  url: string
  /** MILLRACE_DOORBELL_SECRET, the same at both ends. */
  secret: string
  ports: Pick<Ports, 'clock' | 'fetch'>
  ring: Ring
  /** How long the forwarder may take to answer. Default 3000. */
  timeoutMs?: number
  signal?: AbortSignal
}

/** What the forwarder answered. */
export interface RingAnswer {
  /** 202: accepted; 401: wrong secret; 409: seen before. */
  status: number
  /** Its mode when the ring came: `sleeping`, `listening`, `polling` …; null unless the status is 202. */
  mode: string | null
  /** @internal The id of the deploy that has answered, percent-encoded. Absent if it has none. */
  deployment?: string
}

/** @internal How long a forwarder may take to answer, by default. */
export const ringMs = 3_000

/** More than any doorbell answers. */
const mostAnswerChars = 1024

/**
 * Rings a forwarder's doorbell. Each call is a ring of its own, with a fresh id. If the clocks differ too much, it
 * rings again with the doorbell's time: the database can't tell which one is right, because it may be asleep.
 *
 * @throws SERVER_UNREACHABLE when no answer comes in time, ABORTED
 */
export async function ringDoorbell(options: RingOptions): Promise<RingAnswer> {
  const { clock } = options.ports
  const timestamp = Math.floor(clock.date().getTime() / 1000)
  const deadline = startDeadline(clock, options.timeoutMs ?? ringMs, options.signal)
  try {
    let response = await sendRing(options, timestamp, deadline.signal)
    const theirs = Number(response.headers.get(ringHeaders.timestamp) ?? timestamp)
    if (response.status === 401 && Math.abs(theirs - timestamp) > toleranceS) {
      await response.body?.cancel()
      response = await sendRing(options, theirs, deadline.signal)
    }
    const mode = modeIn((await response.text()).slice(0, mostAnswerChars))
    const deployment = response.headers.get(ringHeaders.deployment)
    return { status: response.status, mode, ...(deployment !== null && { deployment }) }
  } catch (error) {
    if (options.signal?.aborted) throw new MillraceError('ABORTED', 'the ring was aborted', { cause: error })
    throw new MillraceError('SERVER_UNREACHABLE', 'the doorbell does not respond', { cause: error })
  } finally {
    deadline.clear()
  }
}

async function sendRing(
  { url, secret, ring, ports: { fetch } }: RingOptions,
  timestamp: number,
  signal: AbortSignal,
): Promise<Response> {
  const body = formatRing(ring)
  const id = crypto.randomUUID()
  const headers = {
    'content-type': 'application/json',
    [ringHeaders.id]: id,
    [ringHeaders.timestamp]: String(timestamp),
    [ringHeaders.signature]: await createRingSigner(secret).sign({ id, timestamp, body }),
    ...(ring.isOnlyQueues === true && { [ringHeaders.only]: 'queues' }),
  }
  // a redirect would carry a signed ring to another address
  const init: RequestInit = { method: 'POST', headers, body, redirect: 'manual', signal }
  const answer = await fetch(doorbellUrl(url), init)
  // some frameworks add a slash to every path
  const withSlash = doorbellUrl(url).replace(/\?|$/, '/$&')
  const location = answer.status === 308 && answer.headers.get('location')
  if (!location || (location !== withSlash && new URL(withSlash).origin + location !== withSlash))
    return answer
  await answer.body?.cancel()
  return fetch(withSlash, init)
}

/** The address of the doorbell: a bare host means its usual path. */
export function doorbellUrl(url: string): string {
  const full = new URL(url)
  if (full.pathname === '/') full.pathname = '/doorbell'
  return full.href
}

function modeIn(answer: string): string | null {
  const mode = unlessThrown((): unknown => JSON.parse(answer).mode)
  return typeof mode === 'string' && /^[a-z]{1,20}$/.test(mode) ? mode : null
}
