// Items that Postgres refuses are noted in the table `set_aside`, where every worker and `doctor` find them (D6).
import { sql } from 'drizzle-orm'
import { isRefusal } from '../../base/errors/is-refusal.ts'
import type { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { isLocked, type LockTimeout } from './lock-timeout.ts'
import type { Db } from './port.ts'
import { qualified, runQuery } from './run.ts'

/** Whether one item can have made a shared statement fail: Postgres has refused it, or its row is locked. */
export const isOnesTrouble = (error: unknown): boolean => isRefusal(error) || isLocked(error)

/** Notes that an item was refused. Returns after how many milliseconds to try it again. */
export async function setAside(db: Db, kind: string, name: string, error: unknown): Promise<number> {
  const { sqlState = null, table = null, constraint = null } = (error as MillraceError).details
  const [row] = await runQuery<{ ms: number }>(
    db,
    sql`select ${qualified(db, 'note_refusal')}(${kind}::text, ${name}::text, ${sqlState}::text, ${table}::text, ${constraint}::text) as ms`,
  )
  return row!.ms
}

/**
 * Runs a statement that finds its items itself. If one of them makes it fail, it is repeated, and then tries each item alone
 * first: see drizzle/functions/base/passes_alone.sql.
 *
 * @param spend is told how many more statements a repeat takes, in case the platform counts them
 * @param run gets a lock timeout, in case its statement can wait for a row. The repeat gets null, so that it outwaits a migration.
 */
export async function passingRefused<T>(
  db: Db,
  { log, spend }: Pick<Ports, 'log'> & { spend?(statements: number): unknown },
  run: (timeoutMs: LockTimeout) => Promise<T>,
): Promise<T> {
  try {
    return await run(100)
  } catch (err) {
    if (!isOnesTrouble(err)) throw err
    // the note, the repeat, and the list for the log
    spend?.(3)
    await setAside(db, 'all', '', err)
    const result = await run(null)
    const named = sql`select a.kind, a.name from ${db.tables.setAside} a where a.kind <> 'all' and a.retry_at > now() order by a.since desc limit 20`
    // the result may have leases, so it must not be lost
    const items = await runQuery(db, named).catch(() => [])
    if (items.length > 0) log.error({ items, err }, setAsideText)
    return result
  }
}

export const setAsideText = 'Postgres has refused some work, which is set aside: `millrace doctor` says why'
