import { boolean, integer, orNull, time, type Fields } from './json-schema.ts'

/** What a `seek` would send again, or skip. */
export interface ResendEstimate {
  /**
   * The stored events of the webhook's tenant and types that it would go through again, including those that its
   * `filter` will drop. 0 for a seek forward.
   */
  count: number
  /** The count has stopped after 100,000 of the tenant's events, so `count` and `waitMs` are lower limits. */
  capped: boolean
  /**
   * About how long these events would take, and so how much longer a new event would wait. It follows from the
   * webhook's `rateLimit`, and from its latest deliveries. Null: the endpoint's pace isn't known.
   */
  waitMs: number | null
  /**
   * The waiting events that it would skip, including those that the `filter` would drop. With `skipRetries`, the retries
   * that it would give up count too. While a resend runs, this is only an estimate.
   */
  skipped: number
  /** That count has stopped after 100,000 of the tenant's events, so `skipped` is a lower limit. */
  skippedCapped: boolean
}

/** A `seek` back whose events haven't all been sent again yet. */
export interface Resend {
  /** When the seek was made, ISO 8601. After a second seek, this is the time of the second. */
  startedAt: string
  /** How many events it had to go through then, counted like `count` of a dry run. */
  total: number
  /** That count has stopped early, so `total` is a lower limit. */
  totalCapped: boolean
  /** How many of them it still has to send, at most `total`. Counts as far as `unread` does. */
  left: number
  /** That count has stopped early. To count up to 100,000, pass `countTo` to `get`. */
  leftCapped: boolean
}

/** Turns a `seek` into a question. */
export interface DryRunOption {
  /** Changes nothing, and returns what the seek would send again or skip, as `{ count, capped, waitMs, skipped, skippedCapped }`. Default: `false`. */
  dryRun: true
}

export const estimateFields = {
  count: integer,
  capped: boolean,
  waitMs: orNull(integer),
  skipped: integer,
  skippedCapped: boolean,
} satisfies Fields<ResendEstimate>

export const resendFields = {
  startedAt: time,
  total: integer,
  totalCapped: boolean,
  left: integer,
  leftCapped: boolean,
} satisfies Fields<Resend>
