import { sql, type SQL } from 'drizzle-orm'
import type { Actor, HistoryEntry, UserOption } from '../../base/api/history.ts'
import { assertUser } from '../../base/names/labels.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'

/** The stream on which Millrace records who has changed which webhook. */
export const auditStream = 'millrace.audit'

export interface ByOption {
  /** Who asks for the change. Without it, nothing is recorded, as for the pause that is part of a deletion. */
  by?: Actor | undefined
}

/** The options of a call from users' code. @throws INVALID_INPUT */
export function byLibrary<Options extends object>(options?: Options & UserOption): Options & ByOption {
  const { user = null, ...others } = options ?? {}
  if (user !== null) assertUser(user)
  return { ...(others as Options), by: { kind: 'library', name: user, isCustomer: false } }
}

/**
 * An SQL expression that records a change as part of its statement, so that both commit or neither does.
 *
 * @param written the CTE that writes the webhooks, and returns their `id`, `stream_id` and `tenant`
 * @param fields for each field that may have changed, the SQL condition that it has
 * @param oldUrl the URL before an update of one webhook
 */
export function audited(
  on: Executor,
  type: HistoryEntry['type'],
  written: string,
  by: Actor | undefined,
  fields: Record<string, SQL> = {},
  oldUrl: SQL = sql`null::text`,
): SQL {
  if (by === undefined) return sql`null::text`
  const names = Object.entries(fields).map(
    ([name, hasChanged]) => sql`case when ${hasChanged} then ${name}::text end`,
  )
  const changed =
    names.length === 0 ? textArray([]) : sql`array_remove(array[${sql.join(names, sql`, `)}], null)`
  return sql`(select ${qualified(on, 'audit_webhooks')}(${type}::text, ${JSON.stringify(by)}::text::json, ${changed},
    array_agg(a.id), array_agg(a.stream_id), array_agg(a.tenant), ${oldUrl})::text from ${sql.identifier(written)} a)`
}
