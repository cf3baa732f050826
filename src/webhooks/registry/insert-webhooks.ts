import { sql, type SQL } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { NewWebhook } from './new-webhook.ts'
import { columnOf, storedFields, storedValue, textOf, typeOf, type Column } from './stored-fields.ts'

/** Parts of a statement that inserts webhooks. The statement decides which of them, in a CTE between the two. */
export interface Insertion {
  /**
   * The CTE `given`: a row for each webhook, with `place` (from 1), `start` (its offset; null: now) and its columns as
   * text.
   */
  given: SQL
  /**
   * The CTE `inserted`, and those for secrets and spans. They insert the rows of the CTE `admitted`, which has the
   * columns of `given`, and `stream_id`, `horizon` and `suspended`.
   */
  inserted: SQL
}

const otherColumns: Column[] = [
  'id',
  'state',
  'auth',
  'sealedAuth',
  'secretHeaderNames',
  'sealedHeaders',
  'credentialsOrigin',
  'owner',
  'subscription',
]
const columns = [...otherColumns, ...storedFields]

/**
 * All webhooks travel in one parameter, so the text of the statement doesn't depend on their number.
 *
 * The horizon makes `now` safe: all uncommitted events are above it, including those that took their offset earlier and
 * commit later.
 *
 * @param expiresAt default: never
 */
export function insertionOf(
  on: Executor,
  all: readonly NewWebhook[],
  expiresAt: SQL = sql`null::timestamptz`,
): Insertion {
  const { webhooks, webhookSecrets, webhookSpans } = on.tables
  const rows = all.map((webhook, at) => rowOf(webhook, at + 1))
  // Postgres expects a hundred rows of a set, and would plan for them
  const source =
    rows.length === 1
      ? sql`json_to_record(${JSON.stringify(rows[0])}::text::json)`
      : sql`json_to_recordset(${JSON.stringify(rows)}::text::json)`
  const list = (part: (column: Column) => SQL): SQL => sql.join(columns.map(part), sql`, `)
  const valueOf = (column: Column): SQL =>
    sql`coalesce(a.${sql.identifier(column)}::${typeOf(on, column)}, ${storedValue(on, column, null)})`
  return {
    given: sql`given as materialized (
      select * from ${source}
        as g (place integer, start bigint, sealed text, ${list((column) => sql`${sql.identifier(column)} text`)}))`,
    inserted: sql`inserted as (
        insert into ${webhooks} (stream_id, suspended, "offset", expires_at, ${list((column) => columnOf(on, column))})
        select a.stream_id, a.suspended, coalesce(a.start, a.horizon), ${expiresAt}, ${list(valueOf)} from admitted a
        returning *),
      sealed as (
        insert into ${webhookSecrets} (id, webhook_id, sealed)
        select gen_random_uuid()::text, a.id, a.sealed from admitted a),
      taking as (
        insert into ${webhookSpans} (webhook_id, after, types, filter)
        select i.id, i."offset", i.types, i.filter from inserted i)`,
  }
}

/** Nested JSON is a text, too, because Postgres would refuse a filter with `\u0000` while it takes the row apart. */
function rowOf(webhook: NewWebhook, place: number): object {
  const row: Record<string, unknown> = { place, start: startOf(webhook), sealed: webhook.sealed }
  for (const column of columns) {
    const text = textOf(column, webhook.columns[column] ?? null)
    if (text !== null) row[column] = text
  }
  return row
}

/** The offset after which a webhook begins; null: now. */
export function startOf({ input: { from } }: NewWebhook): number | null {
  return from === 'start' ? 0 : typeof from === 'number' ? from : null
}

/** @param last the last offset of the database */
export function offsetAhead(last: string): MillraceError {
  return new MillraceError('OFFSET_AHEAD', `from is beyond ${last}, the last offset of this database`, {
    details: { field: 'from', last: toNumber(last) },
  })
}

/**
 * @param most how many a customer may have on a stream
 * @param own the tenant's `maxWebhooks`, which replaces `most`
 */
export function tooManyWebhooks(most: number | undefined, own: number | null = null): MillraceError {
  if (own === null) return new MillraceError('FORBIDDEN', `a customer can have ${most} webhooks on a stream`)
  return new MillraceError('FORBIDDEN', `this customer has reached its limit of webhooks, which is ${own}`, {
    details: { maxWebhooks: own },
  })
}
