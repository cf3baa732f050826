// Citus doesn't notice writes to ordinary tables, such as ours. If a transaction also writes one worker, it commits there
// first, and a failure in between keeps the app's rows without ours. A write to a table that Citus manages on the
// coordinator makes it use two phases. So a transaction's first write to any of our tables also deletes from an empty one.
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import type { Executor } from '../port.ts'
import { apply, type Migrator } from './apply.ts'
import { misplacement, readCitus, twoPhase } from './citus-state.ts'
import { locksOf } from './table-locks.ts'

/** @throws INVALID_SETTING if migrations would make a second installation on a worker, or change tables without their shards */
export async function assertCitusPlacement(db: Executor): Promise<void> {
  const problem = misplacement(await readCitus(db))
  if (problem !== null) throw new MillraceError('INVALID_SETTING', problem)
}

/** Adds what is missing of the table and the triggers. It does nothing unless Citus knows its coordinator. */
export async function guardCitusCommits(db: Executor, migrator: Migrator): Promise<void> {
  const citus = await readCitus(db)
  if (!citus?.hasCoordinator || misplacement(citus) !== null) return
  if (citus.isRegistered && citus.unguarded.length === 0) return
  const [name, flag] = [`"${db.schema}"."${twoPhase}"`, `'${db.schema}.${twoPhase}'`]
  const run = (script: string): Promise<void> =>
    apply(migrator, { name: 'for Citus', statements: [script], locks: locksOf(script) })
  // Without a primary key, a publication of all tables would make the delete fail.
  await run(`CREATE TABLE IF NOT EXISTS ${name} (id integer PRIMARY KEY);
    CREATE OR REPLACE FUNCTION ${name}() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$ BEGIN
      DELETE FROM ${name} WHERE id = 0;
      PERFORM set_config(${flag}, 'on', true);
      RETURN NULL;
    END $$;
    REVOKE ALL ON FUNCTION ${name}() FROM PUBLIC;
    SET LOCAL citus.enable_ddl_propagation = on;
    SELECT citus_add_local_table_to_metadata('${name}')
      WHERE NOT EXISTS (SELECT FROM pg_dist_partition WHERE logicalrelid = '${name}'::regclass)`)
  // one table at a time, because a running app hardly ever releases all at once
  for (const table of citus.unguarded)
    await run(`CREATE OR REPLACE TRIGGER ${twoPhase} BEFORE INSERT OR UPDATE OR DELETE ON "${db.schema}"."${table}"
      WHEN (current_setting(${flag}, true) IS DISTINCT FROM 'on') EXECUTE FUNCTION ${name}()`)
}
