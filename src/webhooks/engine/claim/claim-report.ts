// What an engine tells whoever decides when it claims.

/** The result of a claim. */
export interface ClaimReport {
  /** Webhooks that were claimed and are now being worked on. */
  started: number
  /** The claim took as many webhooks as it had room for, so there may be more. */
  full: boolean
  /** There is more to claim right away. */
  more: boolean
  /**
   * Streams with events above the horizon, or with webhooks that another worker was just changing: claim them again
   * later.
   */
  heldBack: number[]
  /** An open transaction held back some work. After a claim of all streams, `heldBack` only has those with tenants' webhooks. */
  held: boolean
  /**
   * Webhooks with new events that other workers hold. Look at these webhooks again after the lease time: the
   * other worker may give them back and then die before it looks for new events.
   */
  elsewhere: string[]
  /** Milliseconds until there may be something to claim again, as far as the database knows now. */
  nextDueInMs: number | null
  /** @internal `nextDueInMs` only adds to what earlier claims have said. Default: false. */
  isSmall?: boolean
  /** The environment the database belongs to, if it isn't this process's. Nothing is claimed then. */
  foreignEnvironment: { environment: string | null } | null
}

/** The report if nothing can be claimed, because the engine is full, stops, or has to save first. */
export const noRoom: ClaimReport = {
  started: 0,
  full: true,
  more: false,
  heldBack: [],
  held: false,
  elsewhere: [],
  nextDueInMs: null,
  foreignEnvironment: null,
}

/**
 * Called when a webhook was released.
 *
 * @param again where to look for new events
 * @param hasRoom whether the engine can take more webhooks, if the last claim had to leave some
 */
export type LaneEndCallback = (again: LookAgain, hasRoom: boolean) => void

/** Where to look for new events once a lane has ended. */
export type LookAgain =
  | { at: 'stream' | 'stream later'; streamId: number }
  | { at: 'webhook' | 'webhook later'; webhookId: string }
  /** `retryAt`: the time of the next retry, on the monotonic clock; Infinity: there is none. */
  | { at: 'nothing'; retryAt: number }
