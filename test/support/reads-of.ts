import { sql } from 'drizzle-orm'
import type { Db } from '../../src/postgres/db/port.ts'
import { runQuery } from '../../src/postgres/db/run.ts'

/** What a transaction has read in Millrace's tables and indexes. */
export interface Reads {
  buffers: number
  /** Rows and index entries, dead or alive. They show a scan of a table that is still small. */
  entries: number
  /** The table or index with the most of both. */
  mostIn: string
}

type Counter = Omit<Reads, 'mostIn'> & { name: string }

const counters = sql`select c.relname::text as name, pg_stat_get_xact_blocks_fetched(c.oid)::integer as buffers,
    pg_stat_get_xact_tuples_returned(c.oid)::integer as entries
  from pg_catalog.pg_class c where c.relnamespace = 'millrace'::regnamespace and c.relkind in ('r', 'i') order by c.oid`

/** Runs `work` in a transaction, commits, and counts what it has read. Needs no extension and no superuser. */
export function readsOf(db: Db, work: (inside: Db) => Promise<unknown>): Promise<Reads> {
  return db.transaction(async (tx) => {
    const before = await runQuery<Counter>(tx, counters)
    await work({ ...db, ...tx })
    const reads = (await runQuery<Counter>(tx, counters)).map(({ name, buffers, entries }, at) => ({
      name,
      buffers: buffers - before[at]!.buffers,
      entries: entries - before[at]!.entries,
    }))
    return {
      buffers: reads.reduce((sum, { buffers }) => sum + buffers, 0),
      entries: reads.reduce((sum, { entries }) => sum + entries, 0),
      mostIn: reads.toSorted((a, b) => b.buffers + b.entries - a.buffers - a.entries)[0]!.name,
    }
  })
}

/**
 * The cheapest of five rounds: one that has to plan again reads more, and other tests' migrations can cause that.
 * Each round commits, so `work` must do the same every time.
 */
export async function cheapestReadsOf(db: Db, work: (inside: Db) => Promise<unknown>): Promise<Reads> {
  const rounds: Reads[] = []
  while (rounds.length < 5) rounds.push(await readsOf(db, work))
  return rounds.toSorted((a, b) => a.buffers - b.buffers)[0]!
}
