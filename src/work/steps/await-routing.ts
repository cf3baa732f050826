// A call by dedupe key finds the run of an event that `runOptions` hasn't seen yet (R26). Its own statement notices such
// events, so a call that meets none sends no other.
import { sql } from 'drizzle-orm'
import type { RunAddress } from '../../base/api/run.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { callAfter, isHttpBatch } from '../../postgres/db/batch.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { keyOfRun, notRouted, runIdOf, unroutedThrough } from './run-address.ts'

/** A call that waits for the events up to an offset. */
export interface KeyQuestion {
  dedupeKey: string
  /** Null: any. */
  tenant: string | null
  through: string
  /** Once it is true, the caller's transaction may have ended. */
  isOver(): boolean
}

/** What a caller can do that has the code of a job with `runOptions`. */
export interface JobRouter {
  /** Creates the runs of a page of events, on a connection of its own. Returns whether it has. Never rejects. */
  route(options?: TxOption): Promise<boolean>
  /** Whether an event that had no run may give this key. Behind the caller's own transaction, it may have got one now. */
  mayGive(question: KeyQuestion, options?: TxOption): Promise<boolean>
}

/** The job of a call. */
export interface CalledJob {
  db: Db
  clock: Clock
  job: string
  /** Undefined: only another process can create the runs. */
  router: JobRouter | undefined
  /** False: time stands still, as in a test. Default: true */
  mayWait?: boolean
}

/** In a transaction, that is well before Prisma ends it. */
const waitMs = { alone: 5_000, inTransaction: 2_000 }
/** Ids start at 1. */
const noRun = 0

/**
 * Makes a call on a run. If that run may be about to be created, it repeats the call afterwards.
 *
 * @throws DATABASE_BUSY if events still wait after some seconds; like `call`
 */
export async function afterRouting<Answer>(
  called: CalledJob,
  address: RunAddress,
  options: TxOption | undefined,
  call: (address: RunAddress) => Promise<Answer>,
): Promise<Answer> {
  keyOfRun(called.job, address)
  if (typeof address === 'number') return call(address)
  // such a batch gets no answer before it commits, so the runs are created before it is sent (Q3)
  if (called.router && options?.tx && isHttpBatch(options.tx))
    return callAfter(options.tx, awaitRun(called, address), () => call(address))
  try {
    return await call(address)
  } catch (error) {
    if (!isMillraceError(error) || error.details.reason !== 'unrouted') throw error
    return call(await awaitRun(called, address, options))
  }
}

/** The id of the run with this key, once no earlier event can change that. */
async function awaitRun(
  called: CalledJob,
  address: Exclude<RunAddress, number>,
  options?: TxOption,
): Promise<number> {
  const { db, clock, job, router, mayWait = true } = called
  const { dedupeKey, tenant = null } = address
  const on = options?.tx ? executorFor(db, options) : db
  const endAt = clock.now() + (options?.tx ? waitMs.inTransaction : waitMs.alone)
  const pauses = createBackoff({ minMs: 20, maxMs: 1_000 })
  const leftMs = (): number => endAt - clock.now()
  const inTime = async (work: Promise<boolean>): Promise<boolean | undefined> =>
    (await endsWithin(clock, leftMs(), work)) ? work : undefined
  let through: string | null = null
  let mayGive: boolean | undefined
  for (;;) {
    const rows: Record<'id' | 'through', string | null>[] = await runQuery(
      on,
      sql`select ${runIdOf(on, job, address)}::text as id,
        ${unroutedThrough(on, sql`${job}::text`, sql`${dedupeKey}::text`, sql`${tenant}::text`, sql`${through}::bigint`)}::text as through`,
    )
    const found = rows[0]!
    if (found.through === null || mayGive === false) return Number(found.id ?? noRun)
    through = found.through
    if (leftMs() <= 0) throw notRouted(job)
    if (router && (await inTime(router.route(options)))) continue
    // an open transaction, which may be the caller's, must not hold up the calls for other keys
    if (router) {
      const isFirst = mayGive === undefined
      const question = { dedupeKey, tenant, through, isOver: () => leftMs() <= 0 }
      mayGive = (await inTime(router.mayGive(question, options))) ?? true
      if (isFirst || !mayGive) continue
    }
    if (!mayWait) throw notRouted(job)
    await sleep(clock, Math.min(pauses.next(), Math.max(leftMs(), 0)))
  }
}
