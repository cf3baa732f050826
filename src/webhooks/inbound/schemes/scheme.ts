import { hex } from '@scure/base'
import type { Source } from '../../../base/api/source.ts'
import { freshSeconds } from '../../signing/verify.ts'

export const defaultToleranceSeconds = 300

export type Bytes = Uint8Array<ArrayBuffer>

/** A provider's request, as it arrived. */
export interface Arrival {
  headers: Headers
  body: Uint8Array
  /** Undefined: the body isn't compressed. @throws BODY_TOO_LARGE, UNSUPPORTED_MEDIA_TYPE, TOO_MANY_REQUESTS */
  inflated(): Promise<Uint8Array | undefined>
  /** The addresses that the provider may have called, with the query. A proxy hides the real one. */
  urls(): string[]
  now: Date
}

/** What decides how the requests of a source are signed. */
export type Signing = Pick<Source, 'provider' | 'hmac' | 'endpointId'>

/** Checks requests with the secrets of a source. */
export interface Verifier {
  /**
   * @returns the event's id, if the scheme has one
   * @throws WEBHOOK_INVALID
   */
  verify(arrival: Arrival): Promise<string | void>
  /** Answers a request that only checks the address, and needs no signature; null: it is another one. */
  greet?(arrival: Arrival): Promise<Response | null>
}

/**
 * A timestamp may be as old as the provider's retries, but only five minutes ahead. Stored ids stop replays meanwhile, so no
 * tolerance may exceed a week: an id that an earlier release has stored expires after eight days.
 *
 * @throws WEBHOOK_INVALID
 */
export function assertRecent(
  name: string,
  timestamp: string,
  now: Date,
  toleranceSeconds = defaultToleranceSeconds,
): void {
  const isAhead = Number(timestamp) * 1000 > now.getTime()
  freshSeconds(name, timestamp, isAhead ? { now } : { now, toleranceSeconds })
}

export const encoder = new TextEncoder()

/** Returns null unless the text has exactly this many bytes. */
export function decodeHex(text: string, size: number): Bytes | null {
  if (text.length !== 2 * size || /[^0-9a-f]/i.test(text)) return null
  return hex.decode(text) as Bytes
}
