// Some libraries hide their pool, so pool-watch.ts can't cut their dead connections. A step can still find out that the
// primary doesn't have its transaction, and leave that connection behind (D3).
import { sql } from 'drizzle-orm'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import { isWritable } from '../../postgres/db/ask-primary.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { transactionEnded } from '../../postgres/db/transaction-ended.ts'
import type { StepAttempt } from './step-attempt.ts'

type Work = (tx: unknown) => Promise<unknown>

const checkMs = 10_000
/** The answer to a commit may be on its way, so a transaction has to be missing twice. */
const confirmMs = 2_000

/**
 * Runs a transaction, and cuts its attempt off if the primary doesn't have it. If BEGIN gets no answer, it also begins
 * on another connection, and uses the one that answers first.
 */
export function watchTransaction(
  db: Db,
  attempt: StepAttempt,
  begin: (work: Work) => Promise<unknown>,
  work: Work,
): Promise<unknown> {
  const waiting = new AbortController()
  let over = new AbortController()
  return new Promise((resolve, reject) => {
    function start(): void {
      let isChosen = false
      const choose: Work = async (tx) => {
        if (waiting.signal.aborted && !isChosen) throw transactionEnded()
        waiting.abort()
        isChosen = true
        // a wrapper may try again, in a younger transaction
        over.abort()
        over = new AbortController()
        void isLost(db, over.signal).then((lost) => lost && cutOff())
        return work(tx)
      }
      begin(choose).then(resolve, (error: unknown) => (isChosen || !waiting.signal.aborted) && reject(error))
    }
    function cutOff(): void {
      const message =
        'the connection is lost: the database does not know of its transaction, as after a failover'
      const error = new MillraceError('DATABASE_UNAVAILABLE', message)
      attempt.cutOff(error)
      reject(error)
    }
    async function keepStarting(): Promise<void> {
      // ever more rarely, because the pool may just be full
      for (let ms = checkMs; !waiting.signal.aborted; ms *= 2) {
        start()
        await sleep(systemClock, ms, waiting.signal)
        if (attempt.isOver) return
      }
    }
    keepStarting().catch(reject)
  }).finally(() => {
    waiting.abort()
    over.abort()
  })
}

/** Watches a transaction that has just begun. Resolves to false when the signal aborts. */
async function isLost(db: Db, signal: AbortSignal): Promise<boolean> {
  const begunAt = systemClock.now()
  for (let misses = 0; misses < 2;) {
    await sleep(systemClock, misses === 0 ? checkMs : confirmMs, signal)
    if (signal.aborted) return false
    // a little younger, so that it doesn't matter if the two clocks drift
    const isMissing = await hasNoneAsOld(db, 0.9 * (systemClock.now() - begunAt)).catch(() => false)
    misses = isMissing ? misses + 1 : 0
  }
  return !signal.aborted
}

/**
 * Each open transaction holds a lock on its virtual id; idle sessions can hold advisory ones. Its age is hidden if it
 * belongs to another role, and then it may be ours.
 */
async function hasNoneAsOld(db: Db, ageMs: number): Promise<boolean> {
  const rows = await runQuery(
    db,
    sql`select 1 as none where ${sql.raw(isWritable)} and not exists (
      select from pg_catalog.pg_stat_activity a
      where a.datname = current_database() and a.usesysid is not null and a.pid <> pg_backend_pid()
        and (a.state = 'idle in transaction (aborted)'::text
          or a.pid in (select l.pid from pg_catalog.pg_locks l where l.locktype = 'virtualxid'::text)
            and coalesce(a.xact_start <= now() - ${ageMs}::float8 * interval '1 ms', true)))`,
  )
  return rows.length > 0
}
