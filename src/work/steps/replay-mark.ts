// Which part of a handler is a replay. The code between two outcomes of steps is known by the highest position it has seen.
import { sql } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { reachedHeader } from '../queues/run-headers.ts'
import type { Journal } from './journal.ts'

const workKinds = new Set(['run', 'transaction', 'batch'])

/**
 * The code has got past this position before, or was suspended there; -1: none. What follows runs for the first time, or
 * again because it has failed.
 *
 * @param journal as it was loaded
 */
export function replayedThrough(message: ClaimedMessage, journal: Pick<Journal, 'ended' | 'seen'>): number {
  const { ended, seen } = journal
  // unlike a wait, such a step only ends while the code runs
  const lastWork = ended.findLast(({ kind }) => workKinds.has(kind))?.position ?? 0
  return Math.max(suspendedAt(message, journal), lastWork - 1, seen > 0 ? seen : -1)
}

/** The highest position that the code had seen when the run was last suspended; -1: none is known. */
export function suspendedAt(message: ClaimedMessage, { ended }: Pick<Journal, 'ended'>): number {
  // a retry of a failed run takes positions back
  const position = Math.min(Number(message.headers?.[reachedHeader] ?? -1), ended.at(-1)?.position ?? 0)
  return position >= 0 ? position : -1
}

/** The messages of the lines that the handler has logged outside of steps. One statement. */
export async function loggedByHandler(db: Db, { id }: ClaimedMessage): Promise<string[]> {
  const rows = await runQuery<{ line: string }>(
    db,
    sql`select e.data::text as line from ${db.tables.runEntries} e
      where e.run_id = ${id}::bigint and e.kind = 'log' and e.step is null`,
  )
  return rows.map(({ line }) => (JSON.parse(line) as { message: string }).message)
}

/** For a run that is about to continue elsewhere. `park_run` does the same for one that waits. One statement. */
export async function markReached(db: Db, { id, lease }: ClaimedMessage, position: number): Promise<void> {
  await runQuery(
    db,
    sql`update ${db.tables.messages} m
      set headers = (coalesce(m.headers::jsonb, '{}') || jsonb_build_object(${reachedHeader}::text, ${String(position)}::text))::json
      where m.id = ${id}::bigint and m.lease_token = ${lease}::uuid`,
  )
}
