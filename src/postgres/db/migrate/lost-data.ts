// The signs that a dump or a restore has left out Millrace's data, or a part of it.
import { sql } from 'drizzle-orm'
import type { Executor } from '../port.ts'
import { loadCommands, reloadAdvice } from '../reload-advice.ts'
import { runQuery } from '../run.ts'
import { quotedName } from '../sql-text.ts'
import { misplacement, readCitus } from './citus-state.ts'

/**
 * Whether a watched table has rows. Its trigger is outside of Millrace's schema, and comes along without it. Empty ones are
 * just a copy without data, or a reset. A table whose rows this role can't see goes by its size. So does one whose owner has
 * fewer rights than this role, because a query could run the owner's code, such as a function in an index.
 */
async function hasWatchedRows(on: Executor): Promise<boolean> {
  const tables = await runQuery<{ schema: string; name: string; isReadable: boolean }>(
    on,
    sql`select n.nspname::text as schema, c.relname::text as name,
        pg_catalog.has_schema_privilege(n.oid, 'usage'::text) and pg_catalog.has_table_privilege(c.oid, 'select'::text)
          and not pg_catalog.row_security_active(c.oid) and pg_catalog.pg_has_role(c.relowner, current_user, 'MEMBER'::text) as "isReadable"
      from pg_catalog.pg_trigger t
      join pg_catalog.pg_class c on c.oid = t.tgrelid join pg_catalog.pg_namespace n on n.oid = c.relnamespace
      join pg_catalog.pg_proc f on f.oid = t.tgfoid
      where case when t.tgname = ${`${on.schema}_watch`}::name and c.relpersistence <> 't'::"char"
          and f.prosecdef and pg_catalog.strpos(f.prosrc, '"defer_truncation"'::text) > 0
        then pg_catalog.pg_relation_size(t.tgrelid::regclass) > 0::bigint end`,
  )
  for (const { schema, name, isReadable } of tables) {
    const firstRow = sql`select 1 as one from ${sql.raw(`${quotedName(schema)}.${quotedName(name)}`)} limit 1`
    if (!isReadable || (await runQuery(on, firstRow)).length > 0) return true
  }
  return false
}

const missingText = (schema: string): string =>
  `Millrace's data is missing: a table is watched, but schema "${schema}" did not come with it, as after \`pg_dump --schema=public\`. Earlier webhooks, events and runs are not here`

/** For a schema without any migration: why it isn't a new one, and the way out. Null: nothing says so. */
export async function findLostSchema(on: Executor): Promise<string | null> {
  const { schema } = on
  const misplaced = misplacement(await readCitus(on))
  if (misplaced !== null) return misplaced
  if (!(await hasWatchedRows(on))) return null
  const [row] = await runQuery<{ hasTables: boolean }>(
    on,
    sql`select exists (select from pg_catalog.pg_tables t where t.schemaname = ${schema}::name) as "hasTables"`,
  )
  const advice = row!.hasTables
    ? reloadAdvice(schema)
    : `To load them from the original, run ${loadCommands(schema)}`
  return `${missingText(schema)}. ${advice}. Only if it is meant to start empty, run \`millrace migrate\``
}

/** For tables that were just migrated: whether they are new, although a watched table has rows. */
export async function followsLoss(on: Executor): Promise<boolean> {
  const installations = await runQuery(on, sql`select 1 as one from ${on.tables.installation}`)
  return installations.length === 0 && hasWatchedRows(on)
}

/**
 * For a migrated schema: what it has lost, and the way out. Null: nothing says so. One statement, which reads a few rows:
 * a load takes or refuses a table as a whole, and the foreign key of `webhook_spans` is the last thing that it creates.
 */
export async function findLostData(on: Executor): Promise<string | null> {
  const { schema } = on
  const { ancestry, events, jobTriggers, messages, offsets, queues, streams, webhooks, webhookSecrets } =
    on.tables
  const [row] = await runQuery<{ lacking: string; isFinished: boolean; followsLoss: boolean }>(
    on,
    sql`select array_to_string(array[
        case when exists (select from ${ancestry} a where a.installation_id <> (select i.id from ${on.tables.installation} i))
          then 'the installation that its rows come from' end,
        case when exists (select from ${webhooks}) and not exists (select from ${webhookSecrets})
          then 'the secrets of webhooks' end,
        case when exists (select from ${jobTriggers} t where t.consumer is not null and t.retired_at is null)
          and not exists (select from ${offsets}) then 'the offsets of consumers' end,
        case when exists (
          select from (values ((select max(e.stream_id) from ${events} e)), ((select max(w.stream_id) from ${webhooks} w))) as used (id)
            where used.id is not null and not exists (select from ${streams} s where s.id = used.id))
          then 'the streams of events or webhooks' end,
        case when exists (select from ${messages}) and not exists (select from ${queues}) then 'the queues of messages' end
      ]::text[], ', '::text) as lacking,
      exists (select from pg_catalog.pg_constraint c
        where c.conrelid = ${`"${schema}"."webhook_spans"`}::text::regclass::oid and c.contype = 'f'::"char") as "isFinished",
      exists (select from ${ancestry} a where a.follows_loss) as "followsLoss"`,
  )
  if (row!.lacking !== '')
    return `Millrace's data is only partly there: schema "${schema}" lacks ${row!.lacking}. A restore was incomplete, or has loaded data into tables that existed. ${reloadAdvice(schema)}`
  if (!row!.isFinished)
    return `a restore has not finished: schema "${schema}" lacks its constraints, and your tables may too. To add them, stop the app, and run \`pg_dump --section=post-data "$ORIGINAL_URL" | psql "$DATABASE_URL"\` and \`millrace migrate\``
  if (!row!.followsLoss) return null
  return `${missingText(schema)}. ${reloadAdvice(schema)}. Only if it is meant to start empty, run \`millrace adopt --again\`, which pauses its webhooks`
}
