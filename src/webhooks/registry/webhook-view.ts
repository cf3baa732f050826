import { sql, type SQL } from 'drizzle-orm'
import type { Webhook } from '../../base/api/webhook.ts'
import { countLimit } from '../../postgres/db/count-limit.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'
import { isAhead } from '../../events/streams/continue-offsets.ts'
import { expiryOf, lagMs, missedBy, readerOfWebhook } from '../../events/streams/unread.ts'
import { splitHeaders } from '../sealing/credential-headers.ts'
import { failingSince } from './is-failing.ts'
import { slowdownJson } from './is-slowed.ts'
import { columnOf, storedFields } from './stored-fields.ts'

/**
 * The CTE `heads`, for use after a CTE `page` with rows of webhooks: the database's last offset, read
 * once for each stream.
 */
export function headsCte(on: Executor): SQL {
  return sql`heads as materialized (
    select d.stream_id, h.o_last as last
    from (select distinct p.stream_id from page p) d cross join lateral ${qualified(on, 'horizon')}(d.stream_id) h)`
}

/**
 * Selects {@link Webhook} rows as JSON text in `view`, from the CTEs `page` (with `stream_name`) and `heads`.
 *
 * @param countTo where each count stops
 */
export function viewSelect(on: Executor, countTo: number = countLimit(1)): SQL {
  const { events, deliveries, streams } = on.tables
  const most = sql`${countTo}::bigint`
  // uses the order of each state's index, because otherwise, with unlucky statistics, Postgres could read the whole
  // table
  const inState = (state: string, order: SQL): SQL => sql`(select count(*) from (
      select from ${deliveries} d where d.webhook_id = p.id and d.state = ${sql.raw(`'${state}'`)}
      order by ${order} limit (select ${most} + 1)) c)`
  const reader = readerOfWebhook(sql`p`)
  const stored = storedFields.map((field) => sql`${sql.raw(`'${field}'`)}, p.${columnOf(on, field)}`)
  return sql`select json_build_object(
      'id', p.id, 'stream', p.stream_name, ${sql.join(stored, sql`, `)},
      'auth', p.auth, 'secretHeaderNames', coalesce(p.secret_header_names, '[]'::json),
      'state', p.state, 'stateReason', p.state_reason, 'suspended', p.suspended,
      'failingSince', ${isoText(failingSince(sql`p`))}, 'slowdown', ${slowdownJson(sql`p`)},
      'resend', case when p.resend is not null then ${qualified(on, 'resend_of')}(p.id, ${most}) end,
      'lastTest', case when p.last_test is null then null
        when p.tested_url_hash = ${qualified(on, 'url_hash')}(p.url, p.sealed_auth) then p.last_test end,
      'agent', case when p.owner is not null then json_build_object('id', p.subscription -> 'id', 'owner', p.owner,
        'event', p.subscription -> 'event', 'arguments', p.subscription -> 'arguments',
        'expiresAt', ${isoText(sql`p.expires_at`)}) end,
      'offset', case when p.tenant is null then p."offset" else (
        select coalesce(max(e."offset"), 0) from ${events} e
        where e.tenant = p.tenant and e.stream_id = p.stream_id and e."offset" <= p."offset") end,
      'ahead', ${isAhead(on, sql`p."offset"`, sql`h.last`)},
      'lag', least(counted.events, ${most}), 'lagCapped', counted.events > ${most},
      'unread', least(counted.events, ${most}), 'lagMs', ${lagMs}, 'missed', ${missedBy(on, reader)},
      'missesAt', (select ${isoText(expiryOf(on, reader, sql`u.o_since`))} from ${streams} s
        where s.id = p.stream_id and (p.state <> 'active' or p.suspended)),
      'retrying', least(counted.retrying, ${most}), 'blocked', least(counted.blocked, ${most}),
      'dead', least(counted.dead, ${most}),
      'deliveriesCapped', greatest(counted.retrying, counted.blocked, counted.dead) > ${most},
      'createdAt', ${isoText(sql`p.created_at`)}
    )::text as view
    from page p
    join heads h on h.stream_id = p.stream_id
    cross join lateral ${qualified(on, 'unread_now')}(${reader}, ${most} + 1) u
    cross join lateral (
      select cardinality(u.o_offsets) as events,
        ${inState('retrying', sql`d.due_at`)} as retrying,
        ${inState('blocked', sql`d.unit, d."offset"`)} as blocked,
        ${inState('dead', sql`d."offset"`)} as dead
      -- without it, each would be counted wherever it is named
      offset 0) counted
    order by p.id`
}

/** Converts a row of {@link viewSelect} to a {@link Webhook}. Of an unencrypted credential in `headers`, it only shows the name. */
export function toWebhook(row: { view: string }): Webhook {
  const webhook = JSON.parse(row.view) as Webhook
  // format 1 stored null for no headers
  const { credentials, ordinary } = splitHeaders(webhook.headers ?? {})
  const secretHeaderNames = [...new Set([...Object.keys(credentials), ...webhook.secretHeaderNames])]
  return { ...webhook, headers: ordinary, secretHeaderNames }
}
