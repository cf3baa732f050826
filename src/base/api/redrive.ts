/** The most dead letters that one statement sends again. */
export const maxRedriveLimit = 10_000

/** Which dead letters of a webhook to send again. */
export interface RedriveRange {
  /** Only events that became dead letters at or after this time. */
  since?: Date | undefined
  /**
   * Only events that became dead letters before this time. Default: now.
   *
   * To continue a redrive that was cut off, pass its `until`.
   */
  until?: Date | undefined
}

/** How far a redrive has come. */
export interface RedriveProgress {
  /** How many dead letters were queued for delivery. */
  redriven: number
  /** How many are left. Up to a million are counted. */
  remaining: number
  /** What dies from this time on isn't part of the redrive. */
  until: string
}

/** What one call of `recover` has done. */
export interface Recovered {
  /** How many events it has queued. Events that the webhook hasn't reached yet follow them, and aren't counted. */
  resent: number
  /** More are left: call it again at once. */
  hasMore: boolean
}

/** How to send one event again. */
export interface EarlyOption {
  /** If the event waits for a retry and fails again, it keeps its attempts and the time of its next one. Default: false. */
  early?: boolean | undefined
}
