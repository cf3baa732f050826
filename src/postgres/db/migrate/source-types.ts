import { firstNames } from '../../../base/errors/text.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import type { Migrator } from './apply.ts'

/** The migration that added `sources.type_version`. Older sources have the old types without having chosen them. */
const addsColumn = '0028_types_and_ids_of_sources'
const maxNamed = 20

/**
 * Stored sources of Twilio and Meta can have event types that this version doesn't give. After an upgrade, the jobs and webhooks
 * that select those would silently get nothing. For other providers, the column has no effect.
 *
 * @param missing the migrations that the schema lacks
 * @throws CONFLICT while such a source exists
 */
export async function assertNoOldSourceTypes(
  { connection, schema }: Migrator,
  missing: readonly string[],
): Promise<void> {
  const table = `"${schema}"."sources"`
  // early formats have no such table
  const [found] = await connection.query(
    `select pg_catalog.has_table_privilege(pg_catalog.to_regclass('${table}'::text)::oid, 'SELECT'::text) as readable`,
  )
  if (found?.readable !== true) return
  const isBeforeColumn = missing.includes(addsColumn)
  // read as JSON, because a later migration drops the column
  const rows = await connection.query(
    `select s.name from ${table} s where s.provider in ('twilio'::text, 'meta'::text)
      and (${isBeforeColumn} or pg_catalog.to_jsonb(s) ->> 'type_version'::text = '1'::text) order by s.name`,
  )
  if (rows.length === 0) return
  const names = rows.map(({ name }) => String(name))
  const steps = [
    ...(isBeforeColumn ? ['Migrate and deploy with Millrace 0.9.0, which has both kinds of types.'] : []),
    "Let the jobs, consumers and webhooks of these sources select the new types too, such as message.delivered beside DELIVERED, and messages beside page. Millrace's docs/operate/upgrade.md lists them all.",
    'Remove `typeVersion` from your code, and deploy that with your current Millrace.',
    `Run \`update ${table} set type_version = 2, version = gen_random_uuid() where type_version = 1\`, and migrate again.`,
  ]
  throw new MillraceError(
    'CONFLICT',
    `these sources of Twilio or Meta have typeVersion 1, whose event types are gone: ${firstNames(names, maxNamed)}. Nothing was changed. ${steps.map((step, n) => `(${n + 1}) ${step}`).join(' ')}`,
    { details: { schema } },
  )
}
