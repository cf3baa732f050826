import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { sleep } from '../../../base/ports/sleep.ts'
import { systemClock } from '../../../base/ports/system-ports.ts'
import type { Migrator } from './apply.ts'
import { findBlockers, type Blocker, type Wanted } from './blockers.ts'

/** How long a step may wait in all. */
const maxWaitMs = 60_000

/**
 * How long a try waits for a lock. Everybody who uses a table queues up behind a migration that waits for it, so the first
 * tries are short. The later ones are for apps that always have a longer transaction open.
 */
const firstTryMs = 400
const longestTryMs = 2000

/** After a try, the app has the tables to itself for this many times as long. */
const pauseFactor = 5

/** How often it looks whether a long transaction has ended. */
const pollMs = 250

/** Decides when a step tries to get its locks. Both calls throw DATABASE_BUSY once it has waited for too long. */
export interface Waiting {
  /** Waits, outside of any lock's queue, for transactions that would outlast a try. Returns how long the try may wait. */
  beforeTry(): Promise<number>
  /** Says who was in the way, and lets the app catch up. */
  afterFailure(): Promise<void>
}

/** Starts the {@link Waiting} of one step. */
export function startWaiting(
  { connection, schema, onWait, signal }: Migrator,
  { key, locks }: Pick<Wanted, 'key' | 'locks'>,
): Waiting {
  let spentMs = 0
  let failures = 0
  let named: Blocker | undefined
  /** Postgres hides the age of other roles' transactions, so this counts from when it first saw them. */
  const seenAtMs = new Map<string, number>()
  const ageOf = ({ ms, transaction }: Blocker): number => ms ?? spentMs - seenAtMs.get(transaction)!
  const tryMs = (): number => Math.min(firstTryMs * 2 ** Math.floor(failures / 4), longestTryMs)

  async function findOldest(): Promise<Blocker | undefined> {
    const found = await findBlockers(connection, { schema, key, locks, waitedMs: tryMs() })
    for (const { transaction } of found) if (!seenAtMs.has(transaction)) seenAtMs.set(transaction, spentMs)
    if (found[0]?.kind === 'migration') return found[0]
    // an autovacuum ends during a try, so others matter more
    const transactions = found.filter(({ kind }) => kind === 'transaction')
    return transactions.toSorted((a, b) => ageOf(b) - ageOf(a))[0] ?? found[0]
  }
  async function pause(ms: number, blocker: Blocker | undefined): Promise<void> {
    if (blocker !== undefined && blocker.pid !== named?.pid) onWait?.(`Waiting for ${describe(blocker)}`)
    named = blocker ?? named
    if (spentMs >= maxWaitMs) throw new MillraceError('DATABASE_BUSY', adviceFor(blocker))
    await sleep(systemClock, ms, signal)
    spentMs += ms
  }
  return {
    async beforeTry() {
      while (locks.length > 0) {
        const blocker = await findOldest()
        if (blocker?.kind !== 'transaction' || ageOf(blocker) < longestTryMs) break
        await pause(pollMs, blocker)
      }
      return tryMs()
    },
    async afterFailure() {
      const blocker = await findOldest()
      // nobody queues up behind a wait for the lock of migrations
      if (blocker?.kind === 'migration') return pause(0, blocker)
      const pauseMs = pauseFactor * tryMs()
      spentMs += tryMs()
      failures++
      await pause(pauseMs, blocker)
    },
  }
}

function describe(blocker: Blocker): string {
  return `${blocker.text}, which ${blocker.kind === 'migration' ? 'has the lock of migrations' : 'is using the tables'}`
}

function adviceFor(blocker: Blocker | undefined): string {
  return `an open transaction is using the tables${blocker ? `, ${blocker.text}` : ''}: wait for it or end it, and migrate again`
}
