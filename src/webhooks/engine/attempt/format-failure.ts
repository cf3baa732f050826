import { withoutValues } from '../../../base/errors/query-values.ts'
import { describeSafely, describeWithCauses } from '../../../base/errors/describe-error.ts'
import type { Clock, Log } from '../../../base/ports/ports.ts'
import type { Hide } from '../../sending/formats/sent-request.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'

/** A format has made no request. Both texts are for the operator, and contain none of the webhook's secrets. */
export interface FormatFailure {
  kind: 'failed'
  error: string
  stack?: string | undefined
}

/** How long a format may take. */
export const formatTimeoutMs = 5_000

/** What customers see instead of the operator's error. */
export const notPrepared = 'the sender could not prepare this request; the endpoint is not at fault'

/** A hot reload has removed the format since the claim. */
export const noFormat: FormatFailure = { kind: 'failed', error: 'this process does not have the format' }

/** The format would skip the event, which has to wait for other code instead (W11). */
export const leftToNewer: FormatFailure = {
  kind: 'failed',
  error: "this deployment does not know the event's type, and leaves it to a newer one",
}

/** @param thrown whatever the format has thrown */
export function formatFailure(thrown: unknown, hide: Hide = String): FormatFailure {
  const error = hide(describeWithCauses(thrown, { withName: true }))
  const stack = describeSafely(() =>
    thrown instanceof Error ? withoutValues(String(thrown.stack)).slice(0, 4_000) : '',
  )
  return { kind: 'failed', error, stack: hide(stack) || undefined }
}

export function formatTimedOut(ms: number): FormatFailure {
  return { kind: 'failed', error: `the format took longer than ${ms} ms` }
}

const quietMs = 3_600_000
const loggedAt = new WeakMap<Log, Map<string, number>>()

const messages = {
  format: 'A format has failed. Its deliveries wait and are retried, which costs no attempt: fix the format',
  onAnswer: 'The onAnswer of a format has failed. Its deliveries go on, but your own log may lack attempts',
}

/** The app's function that has failed. */
export type FormatPart = keyof typeof messages

/** Tells the operator, at most once an hour for each format and part. */
export function logFormatFailure(
  { clock, log }: { clock: Pick<Clock, 'now'>; log: Log },
  { id: webhookId, stream, format }: ClaimedWebhook,
  { error, stack }: FormatFailure,
  part: FormatPart = 'format',
): void {
  const times = loggedAt.get(log) ?? new Map<string, number>()
  const key = `${stream} ${format} ${part}`
  if (clock.now() - (times.get(key) ?? -Infinity) < quietMs) return
  loggedAt.set(log, times.set(key, clock.now()))
  log.error({ stream, format, webhookId, error, stack }, messages[part])
}
