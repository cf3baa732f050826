import { isMillraceError, MillraceError } from '../../../base/errors/millrace-error.ts'
import type { DirectConnection } from '../port.ts'
import { quotedText } from '../sql-text.ts'
import { takeLocks, type TableLock } from './table-locks.ts'
import { startWaiting } from './waiting.ts'

/** A call of `migrate`. Behind a pooler, each of its statements may reach another session, so it keeps nothing in one. */
export interface Migrator {
  connection: DirectConnection
  schema: string
  /** How many rows it expects in the table of migrations. */
  recorded: number
  onWait?: ((text: string) => void) | undefined
  signal?: AbortSignal | undefined
}

/** What is applied in one transaction. */
export interface Step {
  /** For errors. */
  name: string
  statements: string[]
  /** Those that the statements need on tables which may be in use. */
  locks: TableLock[]
}

/**
 * Begins a script, and only lasts as long. A migration can take a while, has to see the rows that were committed while it
 * waited for a table, and catches errors. Postgres has transaction_timeout since version 17. Names without a schema
 * mean Postgres's own objects, whatever else the database contains. Citus has to leave our objects on its coordinator.
 */
const migrationSettings = `set transaction isolation level read committed;
  set local search_path = pg_catalog, pg_temp;
  set local statement_timeout = 0;
  set local lock_timeout = 0;
  set local exit_on_error = off;
  set local client_min_messages = warning;
  set local plpgsql.extra_errors = 'none';
  select pg_catalog.set_config('transaction_timeout', '0', true)
    where pg_catalog.current_setting('transaction_timeout', true) is not null;
  select pg_catalog.set_config('citus.enable_ddl_propagation', 'off', true),
      pg_catalog.set_config('citus.use_citus_managed_tables', 'off', true)
    where pg_catalog.current_setting('citus.version', true) is not null`

/** A lock timeout and a deadlock. */
const lockStates = new Set<unknown>(['55P03', '40P01'])

/**
 * Runs a step completely or not at all. It fails if another process has applied something since the state was read.
 *
 * @throws DATABASE_BUSY if other transactions don't release a table
 */
export function apply(migrator: Migrator, step: Step): Promise<void> {
  const start = [assertUnchanged(migrator), becomeOwner(migrator.schema)]
  return runLocked(migrator, step, start).catch((error: unknown) => {
    throw isMillraceError(error) ? named(error, step.name) : error
  })
}

/**
 * Runs statements in a transaction that has the lock of migrations. A script in a single message is already one. BEGIN would
 * be worse: on PGlite's shared session, another caller's statement could get in between.
 *
 * @param start statements that run before any table is locked
 * @throws DATABASE_BUSY after about a minute of waiting, not counting the time in which another migration runs
 */
export async function runLocked(
  migrator: Migrator,
  { statements, locks }: Omit<Step, 'name'>,
  start: string[] = [],
): Promise<void> {
  const key = `pg_catalog.hashtextextended(${quotedText(`millrace.migrate:${migrator.schema}`)}, 0)`
  const script = [
    `select pg_catalog.pg_advisory_xact_lock(${key})`,
    ...start,
    // any further wait, such as for a row, has to end long before the app looks for a deadlock
    ...(locks.length > 0
      ? [takeLocks(locks), 'set local lock_timeout = 10']
      : ['set local lock_timeout = 300']),
    ...statements,
    // a commit that notifies has to wait for its turn
    'set local lock_timeout = 0',
  ]
  const waiting = startWaiting(migrator, { key, locks })
  for (;;) {
    const waitMs = await waiting.beforeTry()
    try {
      const settings = [migrationSettings, `set local lock_timeout = ${waitMs}`]
      return await migrator.connection.execute([...settings, ...script].join('\n;\n'))
    } catch (error) {
      if (!isMillraceError(error) || !lockStates.has(error.details.sqlState)) throw error
    }
    await waiting.afterFailure()
  }
}

function assertUnchanged({ schema, recorded }: Migrator): string {
  return `DO $$ DECLARE v_count bigint := 0; BEGIN
    IF EXISTS (SELECT FROM pg_tables t WHERE t.schemaname = '${schema}' AND t.tablename = 'migrations') THEN
      SELECT count(*) INTO v_count FROM "${schema}"."migrations";
    END IF;
    IF v_count <> ${recorded} THEN RAISE 'another process is migrating'; END IF;
  END $$`
}

/**
 * If an administrator upgrades a schema whose contents all belong to another role, new objects have to belong to that
 * role too. Otherwise it could neither use them nor migrate again.
 */
function becomeOwner(schema: string): string {
  return `DO $$ BEGIN
    PERFORM set_config('role', pg_get_userbyid(m.relowner), true) FROM pg_class m
      WHERE m.oid = to_regclass('"${schema}"."migrations"')
        AND has_schema_privilege(m.relowner, m.relnamespace, 'CREATE')
        AND m.relowner = ALL (
          SELECT c.relowner FROM pg_class c WHERE c.relnamespace = m.relnamespace
          UNION SELECT p.proowner FROM pg_proc p WHERE p.pronamespace = m.relnamespace);
  EXCEPTION WHEN insufficient_privilege THEN NULL;
  END $$`
}

function named(error: MillraceError, name: string): MillraceError {
  const advice = error.details.sqlState === '42501' ? '. Migrations need the role that owns the tables' : ''
  return new MillraceError(error.code, `migration ${name}: ${error.message}${advice}`, {
    details: { ...error.details, migration: name },
    cause: error.cause,
  })
}
