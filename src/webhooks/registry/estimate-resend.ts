import { sql } from 'drizzle-orm'
import type { ResendEstimate } from '../../base/api/resend.ts'
import { isOwnFormat } from '../../base/api/webhook-format.ts'
import type { SeekTarget } from '../../base/api/webhook.ts'
import { toNumber } from '../../postgres/db/decode.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { defaultEngineSettings } from '../engine/limits/settings.ts'
import { noWebhook } from './get-webhook.ts'
import { assertTarget, givenPlaceOf, offsetAhead, placeOf } from './seek-webhook.ts'

/** How many of the latest flushes show how long a request takes. */
const sampledFlushes = 50

/** What the database knows about a resend and its endpoint. */
interface Facts extends Omit<ResendEstimate, 'waitMs'> {
  format: string
  /** Requests per second: the rate limit, or what the endpoint took in a slowdown of the last day. */
  rate: number | null
  /** The mean time of the latest successes. */
  requestMs: number | null
  /** The part of the events that has to be sent one after the other: those of the most frequent key. */
  serialShare: number
}

/**
 * Counts what a seek would send again or skip, and changes nothing. One statement.
 *
 * @throws NOT_FOUND, INVALID_INPUT, OFFSET_AHEAD
 */
export async function estimateResend(
  db: Db,
  id: string,
  target: SeekTarget,
  options: TxOption = {},
): Promise<ResendEstimate> {
  assertTarget(id, target)
  const on = executorFor(db, options)
  const { webhooks, deliveries, deliveryReceipts } = on.tables
  const [row] = await runQuery<{ to: string; last: string; facts: string }>(
    on,
    sql`with found as (
        select w.*, w."offset" as "from", greatest(w."offset", (w.resend ->> 'origin'::text)::bigint) as origin
        from ${webhooks} w where w.id = ${id}::text
      ), place as materialized (select f.*, ${placeOf(on, target)} as "to", ${givenPlaceOf(on, target)} as given from found f)
      select p."to"::text, ${qualified(on, 'last_offset')}()::text as last, json_build_object(
          'count', c.o_count, 'capped', c.o_capped, 'format', p.format, 'skippedCapped', k.o_capped,
          'skipped', greatest(0, k.o_count - d.tried - (select count(*) from ${qualified(on, 'sent_events')}(p.id, p.origin, p."to")))
            + case when ${target.skipRetries ?? false}::boolean then d.waiting else 0 end,
          'rate', least(p.rate_limit::real, case when p.slowdown_ends_at > now() - interval '24 hours' then p.slowed_rate end),
          'requestMs', (
            select avg((l.entry ->> 2)::double precision) from (
              select s.entries from ${deliveryReceipts} s where s.webhook_id = p.id and s.count > 0 order by s.at desc limit ${sampledFlushes}::integer) s
            cross join lateral json_array_elements(s.entries::json) as l (entry)),
          'serialShare', case p.ordering when 'stream' then 1 when 'none' then 0
            else ${qualified(on, 'busiest_key_share')}(p.stream_id, p.tenant, p."to", p.origin) end)::text as facts
      from place p cross join lateral ${qualified(on, 'count_resent')}(p.stream_id, p.tenant, p.types, p."to", p.origin) c
      cross join lateral ${qualified(on, 'count_resent')}(p.stream_id, p.tenant, p.types, p.origin, p."to") k
      cross join lateral (
        select count(*) filter (where d."offset" > p.origin) as tried,
          count(*) filter (where d.state <> 'dead' and d."offset" <= p.given) as waiting
        from ${deliveries} d where d.webhook_id = p.id and d."offset" <= p."to") d`,
  )
  if (row === undefined) throw noWebhook()
  if (toNumber(row.to) > toNumber(row.last)) throw offsetAhead(row)
  const facts = JSON.parse(row.facts) as Facts
  const { count, capped, skipped, skippedCapped } = facts
  return { count, capped, waitMs: waitOf(facts), skipped, skippedCapped }
}

/** The slowest of three limits decides: the rate, the requests that can be open at once, and the order of one key. */
function waitOf({ count, format, rate, requestMs, serialShare }: Facts): number | null {
  // a format in code can have a rate of its own, which the database doesn't know
  if (rate === null && (requestMs === null || isOwnFormat(format))) return null
  const byRequests = (requestMs ?? 0) * Math.max(serialShare, 1 / defaultEngineSettings.maxConcurrency)
  return Math.ceil(count * Math.max(rate ? 1000 / rate : 0, byRequests))
}
