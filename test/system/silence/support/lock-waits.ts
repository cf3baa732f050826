import { setTimeout as realSleep } from 'node:timers/promises'
import type pg from 'pg'
import type { DrivenTime } from '../../../runtime/edge/support/driven-time.ts'

/** Lets driven time go on while statements wait for the locks of open transactions. */
export interface LockWaits {
  /** Like `time.hold`, for a statement that may have to wait. */
  hold: DrivenTime['hold']
  /** Begins a transaction that stays open while time passes. */
  begin(statement: () => Promise<unknown>): Promise<void>
  /** Ends one. Time stands still until those that waited for it are done, or wait again. */
  end(statement: () => Promise<unknown>): Promise<void>
}

const blockedSessions = `select from pg_stat_activity
  where datname = current_database() and wait_event_type = 'Lock' and pg_blocking_pids(pid) <> '{}'`

/** @param suspectMs a statement that takes longer than this, in real time, may be waiting for a lock */
export function watchLockWaits(time: DrivenTime, pool: pg.Pool, suspectMs = 4): LockWaits {
  const running = new Set<Promise<unknown>>()
  /** Those that waited at the last check. They go on waiting until a transaction ends. */
  let waiting = new Set<Promise<unknown>>()
  let openCount = 0
  let changes = 0
  let isWatching = false

  async function watch(): Promise<void> {
    isWatching = true
    for (let ms = suspectMs; running.size > waiting.size;) {
      const before = changes
      await Promise.race([...running, realSleep(ms++)])
      if (changes !== before || openCount === 0) continue
      const { rowCount } = await pool.query(blockedSessions)
      if (changes === before && rowCount === running.size) waiting = new Set(running)
    }
    isWatching = false
  }

  function hold<T>(work: Promise<T>): Promise<T> {
    const onEnd = (): void => void (running.delete(ended), waiting.delete(ended), changes++)
    const ended = work.then(onEnd, onEnd)
    running.add(ended)
    changes++
    if (!isWatching) void time.hold(watch())
    return work
  }
  return {
    hold,
    async begin(statement) {
      openCount++
      await hold(statement())
    },
    async end(statement) {
      waiting.clear()
      await statement()
      openCount--
    },
  }
}
