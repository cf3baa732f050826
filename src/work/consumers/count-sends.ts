// SQL and the triggers of watched tables publish without a call that we could refuse. But Postgres counts the rows that they insert.
import { sql } from 'drizzle-orm'
import { fixedStatement } from '../../postgres/db/fixed-statement.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

interface Count {
  inserted: string
  /** The triggers of the watched tables that this session has changed lately, which wait for the commit. */
  triggers: string | null
}

/** It uses nothing in our schema, because the handler may have changed to a role that isn't allowed to. */
const count = fixedStatement(
  () => `select sum(pg_stat_get_xact_tuples_inserted(c.oid))::text as inserted,
      (select string_agg(distinct format('%s.%I'::text, k.connamespace::regnamespace, k.conname), ', '::text)
        from pg_catalog.pg_constraint k
        where k.conname = ($1::text || '_watch'::text)::name and k.condeferrable
          and pg_stat_get_xact_tuples_inserted(k.conrelid) + pg_stat_get_xact_tuples_updated(k.conrelid)
            + pg_stat_get_xact_tuples_deleted(k.conrelid) > 0::bigint) as triggers
    from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
    where n.nspname = $1::text::name
      and c.relname in ('events'::name, 'messages'::name, 'queued_changes'::name, 'truncations'::name)`,
)

/**
 * The result tells whether this transaction has stored events or messages since. One statement each, and two more after a write to
 * a watched table.
 */
export async function countSends(tx: Executor): Promise<() => Promise<boolean>> {
  const read = async (): Promise<Count> => (await runQuery<Count>(tx, count(tx, [tx.schema])))[0]!
  // the count includes the session's earlier transactions, until Postgres gets around to storing those
  const before = await read()
  return async () => {
    const { inserted, triggers } = await read()
    if (triggers === null) return inserted !== before.inserted
    // only the trigger knows whether a change is published
    await runQuery(tx, sql.raw(`set constraints ${triggers} immediate`))
    return (await read()).inserted !== before.inserted
  }
}
