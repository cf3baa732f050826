import { firstNames } from '../../../base/errors/text.ts'
import type { Migrator } from './apply.ts'

/** The last release, whose processes are the oldest that can run on this version's schema, and its last migration. */
export const oldestProcess = { version: '0.9.0', knows: '0097_older_grants' }

interface RunningProcess {
  name: string
  version: string
}

/**
 * Postgres knows when a listener is gone. Other workers may have ended without a word, so they only count for two minutes
 * after their last sign of life. A process that only publishes or serves the API can't be seen.
 */
async function runningProcesses({ connection, schema }: Migrator): Promise<RunningProcess[]> {
  // early formats have no such table
  const [table] = await connection.query(
    `select pg_catalog.has_table_privilege(pg_catalog.to_regclass('"${schema}"."workers"'::text)::oid, 'SELECT'::text) as readable`,
  )
  if (table?.readable !== true) return []
  const running = await connection.query(
    `select w.name, w.version from "${schema}"."present_workers"() p join "${schema}"."workers" w on w.name = p.o_name
      where p.o_state = 'listening'::text or w.seen_at > pg_catalog.now() - interval '2 minutes' order by w.name`,
  )
  return running as unknown as RunningProcess[]
}

function namesOf(processes: readonly RunningProcess[]): string {
  const names = processes.map(({ name, version }) => `${name} (${version})`)
  return firstNames(names, 5)
}

const stopAll =
  'Stop all old processes, also those that only publish, and migrate again. A stopped one can count for two more minutes'

/** Names the running processes that are older than {@link oldestProcess}, and says what to do; null: there are none. */
export async function olderProcessesText(migrator: Migrator): Promise<string | null> {
  const older = (await runningProcesses(migrator)).filter(
    ({ version }) => version.localeCompare(oldestProcess.version, 'en', { numeric: true }) < 0,
  )
  if (older.length === 0) return null
  return `the migration would break processes older than ${oldestProcess.version} that use schema "${migrator.schema}": ${namesOf(older)}. ${stopAll}. To avoid downtime, first migrate and deploy with Millrace ${oldestProcess.version}`
}

/** The same for a database that is separated from others, which no running process survives. */
export async function separatedProcessesText(migrator: Migrator): Promise<string | null> {
  const running = await runningProcesses(migrator)
  if (running.length === 0) return null
  return `separating this database from the others would break the processes that use it: ${namesOf(running)}. ${stopAll}`
}
