/** How long a stream keeps its events. */
export interface Retention {
  /** Events expire at this age: 1 second to 100 years, or null for no limit. Default: no limit. */
  ageMs: number | null
  /** Only this many of the newest events are kept, or all with null. Default: no limit. */
  count: number | null
  /**
   * Whether an expired event waits for the webhooks and consumers that haven't read it (U2). With null, it waits up to 90 days,
   * but not for a disabled webhook. With `true`, it waits for all, without an end. `false` makes the limit a deadline. Jobs and the
   * consumers of `app.consumer` always keep their unread events. Default: null.
   */
  keepUnread: boolean | null
}

/** A stream in the list. */
export interface StreamSummary {
  name: string
  /** ISO 8601, UTC. */
  createdAt: string
  /** The lowest offset that still exists; null: the stream is empty. */
  first: number | null
  /** The highest offset up to the horizon. */
  last: number | null
  /** Every publish up to here has committed or rolled back. */
  horizon: number
  retention: Retention
  /** AI agents can read it and subscribe to it. */
  agents: boolean
}
