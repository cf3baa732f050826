import { sqlFor, type MigrationFile } from '../../../../src/postgres/db/migrate/migration-file.ts'
import { locksOf, selectTables } from '../../../../src/postgres/db/migrate/table-locks.ts'
import type { DirectConnection } from '../../../../src/postgres/db/port.ts'

/** Their size depends on what apps declare, not on traffic or customers. Every other table can have ten million rows. */
const smallTables = new Set([
  ...['installation', 'migrations', 'deployments', 'timers', 'deployment_timers', 'drain_slots', 'backfills'],
  'scans',
  // a row for each claim that is at work
  'webhook_leases',
  // no row outlives its transaction
  'queued_changes',
  ...['streams', 'routed_streams', 'event_types', 'webhook_formats'],
  ...['queues', 'topic_bindings', 'jobs', 'job_triggers', 'job_alerts', 'run_totals'],
])

/** The modes that reads or writes wait for, and the weaker one that waits for a vacuum. The weakest comes first. */
const modes = ['ShareUpdateExclusive', 'Share', 'ShareRowExclusive', 'Exclusive', 'AccessExclusive']
const strengthOf = (mode: string): number =>
  modes.findIndex((known) => known.toUpperCase() === mode.replaceAll(/ |Lock$/g, '').toUpperCase())

/** How a migration would hurt a running app. */
export interface Harm {
  /** Large tables that it scans or rewrites while others wait for its locks. That takes as long as the table is large. */
  scans: string[]
  /** Tables and sequences that it locks more strictly than `locksOf` says. It could deadlock there, or never get them. */
  unforeseen: string[]
}

interface Relation {
  name: string
  /** Changes if it is scanned or rewritten. */
  work: string
  /** Those of this transaction. */
  locks: string[]
}

/** Runs a migration in the session's open transaction, and asks Postgres what it did. The tables need few rows for that. */
export async function harmOf(session: DirectConnection, file: MigrationFile): Promise<Harm> {
  const script = sqlFor(file, 'millrace')
  const tables = await session.query(
    `select c.relname::text as name, t.mode from (${selectTables(locksOf(script))}) t join pg_class c on c.oid = t.id`,
  )
  const foreseen = new Map(tables.map(({ name, mode }) => [name, strengthOf(String(mode))]))
  const before = new Map((await readRelations(session)).map(({ name, work }) => [name, work]))
  await session.execute(script)
  // nobody waits for what it has just created
  const after = (await readRelations(session)).filter(({ name }) => before.has(name))
  const strongest = ({ locks }: Relation): number => Math.max(-1, ...locks.map(strengthOf))
  const blocksTable = after.some((relation) => strongest(relation) >= strengthOf('Share'))
  const blocksRows = after.some(({ locks }) => locks.some((mode) => mode.startsWith('Row')))
  const isLargeScan = ({ name, work }: Relation): boolean =>
    !smallTables.has(name) && work !== before.get(name)
  return {
    scans: blocksTable || blocksRows ? after.filter(isLargeScan).map(({ name }) => name) : [],
    unforeseen: after
      .filter((one) => strongest(one) > (foreseen.get(one.name) ?? -1))
      .map(({ name }) => name),
  }
}

async function readRelations(session: DirectConnection): Promise<Relation[]> {
  const rows =
    await session.query(`with mine as materialized (select * from pg_locks where pid = pg_backend_pid())
    select c.relname::text as name, array(select mode from mine where relation = c.oid) as locks,
        concat_ws(' ', c.relfilenode, pg_stat_get_xact_numscans(c.oid) +
          (select coalesce(sum(pg_stat_get_xact_numscans(indexrelid)), 0) from pg_index where indrelid = c.oid)) as work
      from pg_class c where c.relnamespace = 'millrace'::regnamespace and c.relkind in ('r', 'S') order by 1`)
  return rows as unknown as Relation[]
}
