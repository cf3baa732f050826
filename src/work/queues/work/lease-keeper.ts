import { pastThePool } from '../../../postgres/db/past-the-pool.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import type { Ports } from '../../../base/ports/ports.ts'
import { Alarm } from '../../../base/ports/alarm.ts'
import type { ClaimedMessage } from '../message.ts'
import { extendMessages } from '../settle-messages.ts'
import type { CancelledRuns } from './cancelled-runs.ts'
import type { Outcome } from './outcome.ts'
import { PassingMap } from './passing-map.ts'
import type { TimeLimit } from './time-limit.ts'

/** The pause after a failed heartbeat. */
const againMs = 1000

/** A message that is being processed, from its claim until it is settled. */
export interface InHand {
  readonly message: ClaimedMessage
  /** Aborts with the reason LEASE_LOST when the lease is lost. */
  readonly signal: AbortSignal
  abort(reason: unknown): void
  /** Undefined until its handler is called. */
  handling: Promise<Outcome> | undefined
  limit: TimeLimit | undefined
  /** False: work has started that must not start again (R23). */
  isRepeatable: boolean
}

/** Extends the leases of messages that are being processed, all due ones in one statement. */
export interface LeaseKeeper {
  /** Starts to extend the leases of messages. @param claimedAt local time before the claim was sent */
  hold(messages: readonly ClaimedMessage[], claimedAt: number): void
  /** Undefined if the lease was lost, or the message was released. */
  inHand(message: ClaimedMessage): InHand | undefined
  /**
   * The message is about to be settled. Its lease is extended until that has finished. If a heartbeat finds the
   * lease gone, that isn't reported here: either the message is already settled, or settling it will report the
   * loss.
   */
  settling(message: ClaimedMessage): void
  /** The message was settled or given back: forget it. */
  release(message: ClaimedMessage): void
  /** How many messages are being processed. */
  count(): number
  /** Aborts the signals of all messages. */
  abortAll(reason: unknown): void
  /** Ends the heartbeats. The remaining leases expire by themselves. */
  close(): void
}

interface KeeperParts {
  db: Db
  queue: string
  ports: Pick<Ports, 'clock' | 'log'>
  onLost(held: InHand, isCancelled: boolean): void
  /** Only for a job. */
  cancelled?: CancelledRuns | undefined
  /** The leases are long enough as they are. Default: false. */
  fixedLeases?: boolean | undefined
}

/** @param parts `onLost` is called when a lease turns out to be lost */
export function createLeaseKeeper(parts: KeeperParts): LeaseKeeper {
  const { clock } = parts.ports
  const entries = new PassingMap<number, Entry>()
  const alarm = new Alarm(clock, () => void beat())
  let closed = false

  const arm = (more: Iterable<Entry>): void => {
    let next = Infinity
    for (const entry of more) next = Math.min(next, entry.extendAt)
    if (!closed) alarm.ring(Math.max(0, next - clock.now()))
  }
  const entryOf = ({ id, lease }: ClaimedMessage): Entry | undefined => {
    const entry = entries.get(id)
    return entry?.message.lease === lease ? entry : undefined
  }
  const lose = (entry: Entry, isCancelled = false): void => {
    entries.delete(entry.message.id)
    if (entry.settling) return
    const { id } = entry.message
    const text = isCancelled ? `run ${id} was cancelled` : `the lease of message ${id} was lost`
    entry.abort(new MillraceError('LEASE_LOST', text))
    parts.onLost(entry, isCancelled)
  }
  const loseCancelled = (among: Iterable<Entry>): void => {
    for (const entry of among) if (parts.cancelled?.has(entry.message)) lose(entry, true)
  }
  const stopListening = parts.cancelled?.listen(() => loseCancelled(entries.values()))
  async function beat(): Promise<void> {
    const now = clock.now()
    const due = [...entries.values()].filter((entry) => entry.extendAt <= now)
    await extend(parts, due, (entry) => entries.get(entry.message.id) === entry && lose(entry))
    arm(entries.values())
  }
  return {
    hold(messages, claimedAt) {
      const held = messages.map((message) => new Entry(message, claimedAt))
      for (const entry of held) entries.set(entry.message.id, entry)
      if (parts.fixedLeases !== true) arm(held)
      // the news of a cancellation can overtake the answer to the claim
      loseCancelled(held)
    },
    inHand: entryOf,
    settling(message) {
      const entry = entryOf(message)
      if (entry !== undefined) entry.settling = true
    },
    release(message) {
      if (entryOf(message) !== undefined) entries.delete(message.id)
      if (entries.size === 0) alarm.cancel()
    },
    count: () => entries.size,
    abortAll(reason) {
      for (const entry of entries.values()) entry.abort(reason)
    },
    close() {
      closed = true
      stopListening?.()
      entries.clear()
      alarm.cancel()
    },
  }
}

/**
 * Few handlers use their signal, and creating it costs more than anything else about a message. So it is created on
 * demand.
 */
class Entry implements InHand {
  readonly message: ClaimedMessage
  /** Local time at which the lease may expire. */
  endsAt = 0
  /** Local time at which to extend it, when half of it has passed. */
  extendAt = 0
  settling = false
  handling: Promise<Outcome> | undefined
  limit: TimeLimit | undefined
  isRepeatable = true
  #controller: AbortController | undefined

  constructor(message: ClaimedMessage, claimedAt: number) {
    this.message = message
    renew(this, claimedAt)
  }
  get signal(): AbortSignal {
    return (this.#controller ??= new AbortController()).signal
  }
  abort(reason: unknown): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(reason)
  }
}

function renew(entry: Entry, from: number): void {
  entry.endsAt = from + entry.message.leaseMs
  entry.extendAt = from + entry.message.leaseMs / 2
}

/**
 * One heartbeat. If the database can't be reached, it tries again until a lease has also expired by the local
 * clock. Only then does it count as lost.
 */
async function extend(parts: KeeperParts, due: Entry[], lose: (entry: Entry) => void): Promise<void> {
  const { clock, log } = parts.ports
  const asked = clock.now()
  for (const [leaseMs, entries] of groupByLease(due)) {
    const messages = entries.map((entry) => entry.message)
    try {
      const held = await pastThePool(parts.db, clock, (on) =>
        extendMessages(on, parts.queue, messages, { leaseMs }),
      )
      entries.forEach((entry, index) => (held[index] ? renew(entry, asked) : lose(entry)))
    } catch (error) {
      log.warn({ queue: parts.queue, messages: entries.length, err: error }, 'Could not extend leases')
      const now = clock.now()
      for (const entry of entries) {
        if (entry.endsAt <= now) lose(entry)
        else entry.extendAt = Math.min(now + againMs, entry.endsAt)
      }
    }
  }
}

/** Usually a single group, because the messages of a worker have the same lease time. */
function groupByLease(entries: Entry[]): Map<number, Entry[]> {
  const groups = new Map<number, Entry[]>()
  for (const entry of entries) {
    const group = groups.get(entry.message.leaseMs)
    if (group === undefined) groups.set(entry.message.leaseMs, [entry])
    else group.push(entry)
  }
  return groups
}
