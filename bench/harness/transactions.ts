import type pg from 'pg'

/**
 * Returns a function that tells how many transactions a database's clients have made since now. It counts their statements, without
 * those that only frame one, so it suits tools that send one statement in each. `pg_stat_database` would be up to ten seconds behind.
 * The database needs the extension `pg_stat_statements`.
 */
export async function watchTransactions(pool: pg.Pool): Promise<() => Promise<number>> {
  async function read(): Promise<number> {
    const { rows } = await pool.query<{ calls: number }>(
      `select coalesce(sum(calls), 0)::float8 as calls from pg_stat_statements join pg_database d on d.oid = dbid
         where datname = current_database() and toplevel and query !~* '^(begin|commit|set)'
           -- the bench's own statements, and the checks of deferred foreign keys
           and strpos(query, 'from pg_stat_') = 0 and query not like '% FOR KEY SHARE OF x'`,
    )
    return rows[0]!.calls
  }
  const before = await read()
  return async () => (await read()) - before
}
