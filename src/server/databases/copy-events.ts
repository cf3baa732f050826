import { sql } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { auditStream } from '../../events/streams/audit.ts'

const pageRows = 1_000
/** A page ends with the event that reaches this total size. */
const pageBytes = 4 * 1024 * 1024

/** Options of {@link copyEvents}. */
export interface EventCopy {
  tenant: string
  from: Db
  to: Db
  /** Called after each page, with its number of events. The history of webhooks doesn't count, as in an erasure. */
  onPage: (events: number) => void
  signal?: AbortSignal | undefined
}

/**
 * Copies a tenant's events with their offsets, from where the last copy ended to the latest event that is
 * committed. It can be interrupted, and repeated while others publish.
 */
export async function copyEvents(copy: EventCopy): Promise<void> {
  for (const { id, name, horizon } of await streamsOf(copy)) {
    let after = await lastCopied(copy, name)
    for (;;) {
      copy.signal?.throwIfAborted()
      const page = await readPage(copy, { id, after, horizon })
      if (page.count === 0) break
      await runQuery(
        copy.to,
        sql`select ${qualified(copy.to, 'import_events')}(${copy.tenant}::text, ${name}::text, ${page.events}::text,
          ${page.keys}::text)::text`,
      )
      after = page.last
      if (name !== auditStream) copy.onPage(page.count)
    }
  }
}

/**
 * The streams with events of the tenant. Their horizons are read before the events: the proof depends on that
 * order.
 */
async function streamsOf({
  tenant,
  from,
}: EventCopy): Promise<{ id: number; name: string; horizon: number }[]> {
  const { streams, events } = from.tables
  const rows = await runQuery<{ id: number; name: string; horizon: string }>(
    from,
    sql`select s.id, s.name, h.o_horizon::text as horizon from ${streams} s
      cross join lateral ${qualified(from, 'horizon')}(s.id) h
      where exists (select from ${events} e where e.tenant = ${tenant}::text and e.stream_id = s.id) order by s.id`,
  )
  return rows.map(({ id, name, horizon }) => ({ id, name, horizon: toNumber(horizon) }))
}

async function lastCopied({ tenant, to }: EventCopy, stream: string): Promise<number> {
  const [row] = await runQuery<{ last: string }>(
    to,
    sql`select coalesce(max(e."offset"), 0)::text as last from ${to.tables.events} e
      where e.tenant = ${tenant}::text
        and e.stream_id = (select s.id from ${to.tables.streams} s where s.name = ${stream}::text)`,
  )
  return toNumber(row?.last)
}

/**
 * Returns JSON for `import_events`: events, and the idempotency keys that they were published with. The data is a
 * string within it, because nested JSON might be rewritten.
 */
async function readPage(
  { tenant, from }: EventCopy,
  { id, after, horizon }: { id: number; after: number; horizon: number },
): Promise<{ events: string; keys: string; count: number; last: number }> {
  const [row] = await runQuery<{ events: string; keys: string; count: string; last: string }>(
    from,
    sql`select c.events, c.count::text as count, c.last::text as last, (
        select coalesce(json_agg(k), '[]')::text from ${from.tables.publishKeys} k
        where k.tenant = ${tenant}::text and k.stream_id = ${id}::integer
          and k.offsets[1] > ${after}::bigint and k.offsets[1] <= c.last) as keys
      from (select coalesce(json_agg(json_build_object('offset', p."offset", 'type', p.type, 'key', p.key, 'data', p.data,
          'headers', p.headers, 'published_at', p.published_at, 'origin', coalesce(p.origin, ''))
          order by p."offset"), '[]')::text as events,
        count(*) as count, coalesce(max(p."offset"), 0) as last
      from (
        select e.*, sum(e.size) over (order by e."offset") - e.size as before from (
          select e."offset", e.type, e.key, e.data::text as data, e.headers::text as headers, e.published_at,
            e.origin, octet_length(e.data::text) as size
          from ${from.tables.events} e
          where e.tenant = ${tenant}::text and e.stream_id = ${id}::integer and e."offset" > ${after}::bigint
            and e."offset" <= ${horizon}::bigint
          order by e."offset" limit ${pageRows}::integer) e
      ) p
      where p.before < ${pageBytes}::bigint) c`,
  )
  return {
    events: row?.events ?? '[]',
    keys: row?.keys ?? '[]',
    count: toNumber(row?.count),
    last: toNumber(row?.last),
  }
}

/** Deletes copied events and idempotency keys whose originals were trimmed or erased in the meantime. */
export async function trimCopy({
  tenant,
  from,
  to,
}: Pick<EventCopy, 'tenant' | 'from' | 'to'>): Promise<void> {
  const [kept] = await runQuery<{ offsets: string; keyOffset: string | null }>(
    from,
    sql`select ${qualified(from, 'first_offsets')}(${tenant}::text)::text as offsets, min(k.offsets[1])::text as "keyOffset"
      from ${from.tables.publishKeys} k where k.tenant = ${tenant}::text`,
  )
  if (kept === undefined) throw new Error('first_offsets returned no row')
  await runQuery(
    to,
    sql`select ${qualified(to, 'trim_copy')}(${tenant}::text, ${kept.offsets}::text, ${kept.keyOffset}::bigint)::text`,
  )
}
