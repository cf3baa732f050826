import type { Migrator } from './apply.ts'

/** The last release, whose processes are the oldest that can run on this version's schema, and its last migration. */
export const oldestProcess = { version: '0.9.0', knows: '0097_older_grants' }

/**
 * Names the running processes that are older than that, and says what to do; null: there are none.
 *
 * Postgres knows when a listener is gone. Other workers may have ended without a word, so they only count for two minutes
 * after their last sign of life. A process that only publishes or serves the API can't be seen.
 */
export async function olderProcessesText({ connection, schema }: Migrator): Promise<string | null> {
  // early formats have no such table
  const [table] = await connection.query(
    `select pg_catalog.has_table_privilege(pg_catalog.to_regclass('"${schema}"."workers"'::text)::oid, 'SELECT'::text) as readable`,
  )
  if (table?.readable !== true) return null
  const running = await connection.query(
    `select w.name, w.version from "${schema}"."present_workers"() p join "${schema}"."workers" w on w.name = p.o_name
      where p.o_state = 'listening'::text or w.seen_at > pg_catalog.now() - interval '2 minutes' order by w.name`,
  )
  const older = running
    .filter(
      ({ version }) => String(version).localeCompare(oldestProcess.version, 'en', { numeric: true }) < 0,
    )
    .map(({ name, version }) => `${String(name)} (${String(version)})`)
  if (older.length === 0) return null
  const names = older.slice(0, 5).join(', ') + (older.length > 5 ? ` and ${older.length - 5} more` : '')
  return `the migration would break processes older than ${oldestProcess.version} that use schema "${schema}": ${names}. Stop all old processes, also those that only publish, and migrate again. A stopped one can count for two more minutes. To avoid downtime, first migrate and deploy with Millrace ${oldestProcess.version}`
}
