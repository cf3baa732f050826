import { readUpTo } from '../../base/json/read-up-to.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { createRememberedRings } from './remembered-rings.ts'
import {
  createRingSigner,
  ringHeaders,
  toleranceS,
  type RingSigner,
  type SignedRing,
} from './ring-signature.ts'
import { parseRing, type Ring } from './ring.ts'

/** About 33 rings a second within the tolerance. Beyond that, older ones are refused. */
const mostRemembered = 10_000
/** Room for a hundred streams. */
const mostBodyBytes = 4_096

/**
 * Returns a function that checks a request, and returns its ring or the answer that refuses it: 401 without a fresh
 * signature by one of the secrets; 409 for a repeated ring; 400 and 413 for an invalid body. 401 gives no reason, which
 * would only help an attacker, but it always tells the time.
 */
export function createRingReader(
  secrets: readonly string[],
  clock: Clock,
): (request: Request) => Promise<Ring | Response> {
  const signers = secrets.map(createRingSigner)
  const remembered = createRememberedRings({ toleranceS, most: mostRemembered })
  return async (request) => {
    const body = await readShort(request)
    if (body === null) return say(413)
    const now = Math.floor(clock.date().getTime() / 1000)
    const signed = await authentic(request.headers, body, { signers, now })
    if (signed === null) return say(401, { [ringHeaders.timestamp]: String(now) })
    if (!remembered.take(signed.id, signed.timestamp, now)) return say(409)
    const ring = parseRing(body)
    if (ring === null) return say(400)
    return request.headers.get(ringHeaders.only) === 'queues' ? { ...ring, isOnlyQueues: true } : ring
  }
}

const words: Record<number, string> = {
  400: 'not a ring',
  401: 'not authorized',
  409: 'not new',
  413: 'too large',
}

function say(status: number, headers: Record<string, string> = {}): Response {
  return Response.json({ error: words[status] }, { status, headers })
}

async function authentic(
  headers: Headers,
  body: string,
  { signers, now }: { signers: readonly RingSigner[]; now: number },
): Promise<SignedRing | null> {
  const id = headers.get(ringHeaders.id) ?? ''
  const time = headers.get(ringHeaders.timestamp) ?? ''
  if (!/^[\w-]{1,64}$/.test(id) || !/^\d{1,12}$/.test(time)) return null
  const ring = { id, timestamp: Number(time), body }
  if (Math.abs(ring.timestamp - now) > toleranceS) return null
  for (const signer of signers)
    if (await signer.verify(ring, headers.get(ringHeaders.signature) ?? '')) return ring
  return null
}

/** The body as text; null as soon as it is over the limit. */
async function readShort(request: Request): Promise<string | null> {
  if (Number(request.headers.get('content-length') ?? 0) > mostBodyBytes) return null
  if (request.body === null) return ''
  const bytes = await readUpTo(request.body.getReader(), mostBodyBytes)
  return bytes === undefined ? null : new TextDecoder().decode(bytes)
}
