/** Settings of the delivery engine; all durations in milliseconds. */
export interface EngineSettings {
  leaseMs: number
  /**
   * @internal Makes `leaseMs` a short lease, which only a lost worker lets end. It grows up to this length while
   * statements are slow, and it has a grace period: see grant_grace.sql. Default: the lease is exactly `leaseMs`.
   */
  longestLeaseMs?: number | undefined
  /** Concurrent requests to one webhook. */
  maxConcurrency: number
  /** Events of one webhook above its stored offset. */
  maxWindow: number
  maxWindowBytes: number
  /** Total size of the events that all webhooks of the process hold in memory. */
  maxBytes: number
  /** Failing keys of one webhook. */
  maxTroubledUnits: number
  /** How long outcomes wait, so that many are written together. */
  flushMs: number
  /** How long an idle webhook keeps its lease. */
  lingerMs: number
  /** After this time, a request no longer holds up others. */
  spillAfterMs: number
  /** Webhooks that one process works on at once. */
  maxLanes: number
  /** Concurrent requests to all webhooks. */
  maxSends: number
  /** Concurrent requests to one host. */
  maxSendsPerHost: number
}

/** How long to wait before looking again at work that a transaction holds back: if it rolls back, it wakes nobody. */
export const heldBackMs = 1_000

/** For processes that no code of users can block. With the grace period of 1.5 seconds, others take over after 5. */
export const shortLease: Partial<EngineSettings> = { leaseMs: 3_500, longestLeaseMs: 30_000 }

export const defaultEngineSettings: EngineSettings = {
  // long enough that renewals are rare, short enough that others soon take over a killed worker's webhooks
  leaseMs: 30_000,
  // enough to send 1,000 events a second to a receiver on the same continent (about 30 ms per request)
  maxConcurrency: 32,
  // the most new events that a crash may send again, and the largest load of retries; more than any concurrency needs
  // lease_webhooks.sql relies on this
  maxWindow: 1024,
  maxWindowBytes: 8 * 1024 * 1024,
  // each event exists three or four times in memory while it is sent, and Node has more memory than that
  maxBytes: 64 * 1024 * 1024,
  // if this many keys fail, the endpoint fails: further events wait in the stream
  maxTroubledUnits: 1000,
  // many outcomes share one statement, and a crash repeats at most what was sent in this time
  flushMs: 250,
  // a webhook keeps its lease for a moment after its last event, so that the next event needs no claim
  lingerMs: 250,
  // a slow key is recorded as retrying and no longer holds back the offset
  spillAfterMs: 1_000,
  // each takes a few KB, and an event for a thousand webhooks needs a single round
  maxLanes: 1024,
  // the kernel and the receivers queue the rest, so memory stays flat
  maxSends: 256,
  maxSendsPerHost: 128,
}
