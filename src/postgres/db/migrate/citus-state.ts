import { sql } from 'drizzle-orm'
import { textArray } from '../array-literal.ts'
import { runtimePrivileges } from '../grants/grant-statements.ts'
import type { Executor } from '../port.ts'
import { runQuery } from '../run.ts'

/** The name of the table, the function and the triggers that citus-commits.ts creates. */
export const twoPhase = 'two_phase_commit'

type CitusState = {
  isWorker: boolean
  hasCoordinator: boolean
  /** Whether Citus manages Millrace's schema, or a table with its data. */
  isDistributed: boolean
  /** Whether Citus manages the table {@link twoPhase}. */
  isRegistered: boolean
  /** Millrace's tables that lack the trigger. */
  unguarded: string[]
}

/** Why Millrace's tables can't be here, and the remedy. Null: they can. */
export function misplacement(citus: CitusState | null): string | null {
  if (citus?.isWorker) return 'this is a worker node of Citus: connect Millrace to the coordinator'
  if (!citus?.isDistributed) return null
  return "Citus must not manage Millrace's schema or tables: undo that with `citus_schema_undistribute` or `undistribute_table`"
}

/** Null: the database is in no Citus cluster. Only reads catalogs that every role can read. */
export async function readCitus(on: Executor): Promise<CitusState | null> {
  const [extension] = await runQuery<{ hasSchemas: boolean }>(
    on,
    // Citus has it since version 12
    sql`select pg_catalog.to_regclass('pg_catalog.pg_dist_schema'::text) is not null as "hasSchemas"
      from pg_catalog.pg_extension e where e.extname = 'citus'::name`,
  )
  if (extension === undefined) return null
  const schemas = extension.hasSchemas ? sql`select s.schemaid from pg_catalog.pg_dist_schema s` : sql`0::oid`
  const [state] = await runQuery<CitusState>(
    on,
    sql`with home as (select n.oid from pg_catalog.pg_namespace n where n.nspname = ${on.schema}::name), tables as (
        select c.oid, c.relname::text as name, c.oid in (select p.logicalrelid::oid from pg_catalog.pg_dist_partition p) as managed,
          c.relname::text = any (${textArray(runtimePrivileges().map(({ name }) => name))}) as ours
        from pg_catalog.pg_class c join home h on h.oid = c.relnamespace where c.relkind = 'r'::"char" and c.relpersistence = 'p'::"char")
      select g.groupid <> 0 as "isWorker",
        exists (select from pg_catalog.pg_dist_node n where n.groupid = 0) as "hasCoordinator",
        exists (select from home h where h.oid in (${schemas}))
          or exists (select from tables c where c.ours and c.managed) as "isDistributed",
        exists (select from tables c where c.managed and c.name = ${twoPhase}::text) as "isRegistered",
        array(select c.name from tables c where c.ours and not exists (select from pg_catalog.pg_trigger t
            where t.tgrelid = c.oid and t.tgname = ${twoPhase}::name and t.tgenabled <> 'D'::"char")) as unguarded
      from pg_catalog.pg_dist_local_group g where exists (select from pg_catalog.pg_dist_node)`,
  )
  return state ?? null
}

/** Why Millrace's writes aren't atomic with those to distributed tables, and the remedy. Null: they are, or there is no cluster. */
export async function findCitusProblem(on: Executor): Promise<string | null> {
  const citus = await readCitus(on)
  const misplaced = misplacement(citus)
  if (citus === null || misplaced !== null) return misplaced
  if (citus.isRegistered && citus.unguarded.length === 0) return null
  const first = citus.hasCoordinator
    ? ''
    : "`select citus_set_coordinator_host('HOST', PORT)` with the address at which the workers reach the coordinator, and then "
  return `Citus can commit your distributed rows without their events and jobs: run ${first}\`millrace migrate\``
}
