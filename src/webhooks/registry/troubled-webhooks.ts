import { sql, type SQL } from 'drizzle-orm'
import type { TroubledWebhook } from '../../base/api/overview.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'

/** How many webhooks are named for each problem. */
const maxNamed = 5
/** How many rows of each kind are read. Postgres can't see this limit, so it takes the index even if it expects fewer. */
const sample = sql`limit (select 1000)`
/** A failure or two is no pattern. */
const leastFailures = 3

/**
 * An SQL expression: a list of {@link TroubledWebhook}s for each problem. They say whose the overview's figures are.
 *
 * @param backlog the result of `backlogJson`
 */
export function troubledJson(db: Db, backlog: SQL): SQL {
  const problems: Record<TroubledWebhook['problem'], SQL> = {
    late: waiting(db, sql`${backlog} -> 'lateIds'::text`, sql`u.o_untried_since`),
    paused: waiting(db, sql`${backlog} -> 'pausedIds'::text`, sql`u.o_since`),
    flaky: flaky(db),
    retrying: retrying(db),
    dead: dead(db),
  }
  const lists = Object.entries(problems).map(
    ([problem, found]) => sql`array(
      select json_build_object('id', w.id, 'url', w.url, 'tenant', w.tenant, 'problem', ${problem}::text, 'since', ${isoText(sql`f.since`)})
      from (${found} limit ${maxNamed}::integer) f (id, since) cross join lateral ${webhook(db, sql`f.id`)})`,
  )
  return sql`(with failures as materialized (
      select * from (select a.webhook_id, a."offset", a.at, a.outcome, a.early from ${db.tables.attempts} a order by a.id desc ${sample}) a
      where a.outcome <> 'delivered' and a.early is not true and a.at > now() - interval '1 hour')
    select json_build_array(${sql.join(lists, sql`, `)}))`
}

function webhook(db: Db, id: SQL): SQL {
  return sql`(select * from ${db.tables.webhooks} w where w.id = ${id} offset 0) w`
}

/** Of a JSON list of ids, those for which events wait. */
function waiting(db: Db, ids: SQL, since: SQL): SQL {
  return sql`select w.id, ${since} from json_array_elements_text(${ids}) with ordinality as i (id, place)
    cross join lateral ${webhook(db, sql`i.id`)}
    cross join lateral ${qualified(db, 'unread_events')}(w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, 1) u
    where ${since} is not null order by i.place`
}

/** A success resets `failing_since`. That column has the time of a flush, which can be seconds after the failure. */
function flaky(db: Db): SQL {
  return sql`select w.id, f.first from (
      select a.webhook_id, min(a.at) as first, count(*) from failures a
      group by a.webhook_id having count(*) >= ${leastFailures}::bigint) f
    cross join lateral ${webhook(db, sql`f.webhook_id`)}
    where w.state = 'active' and not w.suspended and coalesce(w.failing_since > f.first + interval '10 seconds', true)
    order by f.count desc, w.id`
}

function retrying(db: Db): SQL {
  return sql`select d.webhook_id, min(d.created_at) from ${deliveriesIn(db, sql`'retrying'`, sql`d.due_at`)} d
    group by d.webhook_id order by count(*) desc, d.webhook_id`
}

function dead(db: Db): SQL {
  return sql`select d.webhook_id, max(d.updated_at) from ${deliveriesIn(db, sql`'dead'`, sql`d."offset"`)} d
    group by d.webhook_id order by 2 desc, d.webhook_id`
}

/** The first in the order of the state's index, and those that have just failed, so that an old heap can't hide new trouble. */
function deliveriesIn(db: Db, state: SQL, order: SQL): SQL {
  const rows = sql`select d.webhook_id, d."offset", d.state, d.created_at, d.updated_at from ${db.tables.deliveries} d`
  return sql`((${rows} where d.state = ${state} order by d.webhook_id, ${order} ${sample})
    union select d.* from failures a
      cross join lateral (${rows} where d.webhook_id = a.webhook_id and d."offset" = a."offset" offset 0) d
      where d.state = ${state})`
}
