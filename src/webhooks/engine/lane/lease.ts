import type { Clock } from '../../../base/ports/ports.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'
import { isHarmless } from '../claim/versions.ts'
import type { EngineSettings } from '../limits/settings.ts'

/** A lease is trusted for this share of its length, so that a slow clock can't overlap with the next holder. */
const trustedShare = 0.9
/** A lease is renewed after this share of its length, which leaves time to retry if that fails. */
const ageingShare = 1 / 3
/**
 * A lane that has waited for the database for this share of the lease doesn't renew it: another worker may have
 * more luck.
 */
const patientShare = 1 / 10
/** The same for a short lease, as a share of its longest length. It is larger, because that lease ends within seconds once renewals stop. */
const shortPatientShare = 2 / 3

/**
 * The lease on a webhook, by the local clock. The database's clock decides, and this one is only ever stricter
 * (W5). It also tracks when the claim becomes outdated: when the webhook is changed, or when one of its secrets
 * expires.
 */
export class Lease {
  readonly #clock: Clock
  /** Its length at the claim or the last renewal. */
  lengthMs: number
  readonly #patientMs: number
  readonly #version: number
  #since: number
  #asked = false
  #outdatedAt: number
  #wrongAt = Infinity
  #waiting: { since: number; scanned: number } | null = null

  /** @param leasedAt local time just before the claim was sent */
  constructor(
    clock: Clock,
    { leaseMs, longestLeaseMs }: EngineSettings,
    { version, secretsForMs }: Pick<ClaimedWebhook, 'version' | 'secretsForMs'>,
    leasedAt: number,
  ) {
    this.#clock = clock
    this.lengthMs = leaseMs
    this.#patientMs =
      longestLeaseMs === undefined ? leaseMs * patientShare : longestLeaseMs * shortPatientShare
    this.#version = version
    this.#since = leasedAt
    this.#outdatedAt = secretsForMs === null ? Infinity : leasedAt + secretsForMs
  }

  /** The lease was renewed by a statement that was sent at this local time. */
  renewedAt(at: number): void {
    this.#since = at
    this.#asked = false
  }

  /** Its holder waits for the database, and has read the stream up to `scanned`; null: it makes progress. */
  waits(scanned: number | null): void {
    if (scanned === null) this.#waiting = null
    else if (this.#waiting?.scanned !== scanned) this.#waiting = { since: this.#clock.now(), scanned }
  }

  /** Whether to renew it now. */
  get isToRenew(): boolean {
    if (this.#asked) return true
    const now = this.#clock.now()
    if (now - this.#since <= this.lengthMs * ageingShare) return false
    return this.#waiting === null || now - this.#waiting.since <= this.#patientMs
  }

  /** The time since the claim or the last renewal. */
  get ageMs(): number {
    return this.#clock.now() - this.#since
  }

  /** The lease may have expired. Only the next flush can tell whether another worker has taken the webhook. */
  get isOverdue(): boolean {
    return this.ageMs > this.lengthMs * trustedShare
  }

  /**
   * Renews the lease with the next flush, whatever its age, because the answer contains the webhook's state.
   */
  ask(): void {
    this.#asked = true
  }

  /**
   * Takes the latest version of the webhook from the database. If it isn't the claimed one, the claim is outdated.
   */
  lastVersion(version: number): void {
    if (version === this.#version) return
    this.outdate()
    if (!isHarmless(this.#version, version)) this.#wrongAt = Math.min(this.#wrongAt, this.#clock.now())
  }

  /** The webhook was changed. Only a flush tells whether that makes the requests in flight wrong. */
  outdate(): void {
    this.#outdatedAt = Math.min(this.#outdatedAt, this.#clock.now())
  }

  /** Milliseconds since a change made the requests in flight wrong, such as a new URL; -Infinity: none has. */
  get wrongForMs(): number {
    return this.#clock.now() - this.#wrongAt
  }

  /**
   * Milliseconds since the claim became outdated, negative if it will; -Infinity: no such time is known, as for
   * most webhooks.
   */
  get outdatedForMs(): number {
    return this.#outdatedAt === Infinity ? -Infinity : this.#clock.now() - this.#outdatedAt
  }
}
