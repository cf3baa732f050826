import { assertInteger } from '../../base/errors/assert.ts'
import { sql } from 'drizzle-orm'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertFields } from '../../base/errors/unknown-options.ts'
import { assertSharedName, isOwnStream } from '../../base/names/names.ts'
import type { Log } from '../../base/ports/ports.ts'
import { retentionWarning } from './consumer-warnings.ts'
import type { Retention } from './stream-info.ts'
import { keepUnreadOf } from './unread.ts'

/** One second. With less, readers couldn't keep up with the deletion. */
export const minAgeMs = 1_000
/** A hundred years. */
export const maxAgeMs = 3_155_760_000_000

/**
 * Changes the retention of a stream. Fields that aren't given stay as they are. Creates the stream if needed, and
 * returns the new retention. One statement. It wakes readers like a publish, so that the process that deletes old
 * events notices. If a consumer's rebuild needs the events that it will delete, it also logs and returns a warning (C6).
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function configureStream(
  db: Db,
  stream: string,
  change: Partial<Retention>,
  options: TxOption = {},
  log?: Log,
): Promise<{ retention: Retention; warning?: string }> {
  if (!isOwnStream(stream)) assertSharedName('stream', stream)
  assertRetention(change)
  const on = executorFor(db, options)
  const { ageMs = null, count = null, keepUnread = null } = change
  const keep = (name: keyof Retention) => sql`${change[name] === undefined}::boolean`
  const given = Object.entries(change).filter(([, value]) => value !== undefined)
  const owners = JSON.stringify(Object.fromEntries(given.map(([field]) => [field, 'operator'])))
  const [row] = await runQuery<{ retention: string; consumers: string }>(
    on,
    sql`with configured as (
      insert into ${on.tables.streams} as s (name, retain_age_ms, retain_count, keep_unread, drops_unread, retention_owners)
      values (${stream}::text, ${ageMs}::bigint, ${count}::bigint, ${keepUnread === true}::boolean,
        ${keepUnread === false}::boolean, ${owners}::text::jsonb)
      on conflict (name) do update set
        retain_age_ms = case when ${keep('ageMs')} then s.retain_age_ms else excluded.retain_age_ms end,
        retain_count = case when ${keep('count')} then s.retain_count else excluded.retain_count end,
        keep_unread = case when ${keep('keepUnread')} then s.keep_unread else excluded.keep_unread end,
        drops_unread = case when ${keep('keepUnread')} then s.drops_unread else excluded.drops_unread end,
        retention_owners = coalesce(s.retention_owners || excluded.retention_owners, nullif(excluded.retention_owners, '{}'))
      returning s.id, s.retain_age_ms, s.retain_count, ${keepUnreadOf} as keep_unread
    )
    select json_build_object(
        'ageMs', c.retain_age_ms, 'count', c.retain_count, 'keepUnread', c.keep_unread)::text as retention,
      to_json(${qualified(on, 'rebuildable_consumers')}(c.id))::text as consumers,
      ${qualified(on, 'wake_stream')}(c.id)
    from configured c`,
  )
  const retention = JSON.parse(row?.retention ?? '{}') as Retention
  const consumers = JSON.parse(row?.consumers ?? '[]') as string[]
  if (consumers.length === 0 || (retention.ageMs ?? retention.count) === null) return { retention }
  const warning = retentionWarning(stream, consumers)
  log?.warn({ stream }, warning)
  return { retention, warning }
}

const known: Record<keyof Retention, 1> = { ageMs: 1, count: 1, keepUnread: 1 }

/** @throws INVALID_INPUT */
export function assertRetention(change: Partial<Retention>): void {
  if (typeof change !== 'object' || change === null || Array.isArray(change)) {
    throw invalidInput('retention', 'must be an object')
  }
  assertFields(change, known, 'retention.')
  if (typeof (change.keepUnread ?? false) !== 'boolean') {
    throw invalidInput('retention.keepUnread', 'must be true, false, or null for the default')
  }
  assertRange('retention.ageMs', change.ageMs, minAgeMs, maxAgeMs)
  assertRange('retention.count', change.count, 0, Number.MAX_SAFE_INTEGER)
}

function assertRange(field: string, value: number | null | undefined, least: number, most: number): void {
  if (value !== null && value !== undefined) assertInteger(value, field, least, most)
}
