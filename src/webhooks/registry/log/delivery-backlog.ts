import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified, runQuery } from '../../../postgres/db/run.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import { isFailing } from '../is-failing.ts'
import { isLongSlowed } from '../is-slowed.ts'

/** How far delivery is behind, in the whole database. */
export interface DeliveryBacklog {
  webhooks: { active: number; paused: number; disabled: number }
  deliveries: { retrying: number; blocked: number; dead: number }
  /** Active webhooks with events that they haven't tried. Retries don't count, or one endpoint that is down would hide the rest. */
  behind: number
  /** When the oldest of those events was published, in ISO 8601; null: there is none. */
  oldestWaitingAt: string | null
  /** Its age; 0: there is none. */
  lagSeconds: number
  /** Which counts have stopped at a limit. `behind` also stands for the lag. */
  capped: Record<'webhooks' | 'retrying' | 'blocked' | 'dead' | 'behind', boolean>
}

/** Limits the time that metrics take, no matter how many webhooks and deliveries there are. */
const maxCounted = 100_000
/** How many webhooks with one problem are counted. More than this is an outage, whatever the number. */
export const maxIds = 1_000

/** Reads how far delivery is behind, for metrics. One statement. */
export async function deliveryBacklog(db: Db): Promise<DeliveryBacklog> {
  const [row] = await runQuery<{ backlog: string }>(
    db,
    sql`select ${withoutIds(backlogJson(db))}::text as backlog`,
  )
  return JSON.parse(row!.backlog) as DeliveryBacklog
}

/** The result of {@link backlogJson} without its lists, which only SQL reads. */
export function withoutIds(backlog: SQL): SQL {
  return sql`(${backlog}::jsonb - '{failingIds,lateIds,slowedIds,pausedIds}'::text[])`
}

/**
 * An SQL expression: a {@link DeliveryBacklog}, with up to `maxDeliveries` of each state. It also has `failingIds`, `lateIds` and
 * `slowedIds`, the oldest trouble first, and `pausedIds`, the last changed first.
 */
export function backlogJson(db: Db, maxDeliveries: number = maxCounted): SQL {
  const most = sql`${maxDeliveries}::bigint`
  return sql`(select json_build_object(
      'webhooks', json_build_object('active', w.active, 'paused', w.paused, 'disabled', w.disabled),
      'failingIds', coalesce(w.failing[1:${maxIds}::integer], '{}'::text[]),
      'slowedIds', coalesce(w.slowed[1:${maxIds}::integer], '{}'::text[]),
      'lateIds', b.o_ids, 'pausedIds', coalesce(w.paused_ids[1:${maxIds}::integer], '{}'::text[]),
      'deliveries', json_build_object('retrying', least(d.retrying, ${most}), 'blocked', least(d.blocked, ${most}), 'dead', d.dead),
      'behind', cardinality(b.o_ids), 'oldestWaitingAt', ${isoText(sql`b.o_since`)},
      'lagSeconds', round(greatest(extract(epoch from clock_timestamp() - b.o_since), 0.0), 3),
      'capped', json_build_object('webhooks', w.capped, 'behind', b.o_capped,
        'retrying', d.retrying >= ${most}, 'blocked', d.blocked >= ${most} or d.has_more, 'dead', d.dead >= ${most}))
    from (${webhookCounts(db)}) w, (${deliveryCounts(db, most)} offset 0) d,
      ${qualified(db, 'webhooks_behind')}(null::timestamptz, ${maxIds}::integer) b)`
}

/** No index has the state, so this reads the table once. */
function webhookCounts(db: Db): SQL {
  return sql`select count(*) filter (where w.state = 'active') as active, count(*) filter (where w.state = 'paused') as paused,
      count(*) filter (where w.state = 'disabled') as disabled, count(*) = ${maxCounted}::integer as capped,
      array_agg(w.id order by w.failing_since nulls last, w.id) filter (where ${isFailing}) as failing,
      array_agg(w.id order by w.slowed_since, w.id) filter (where ${isLongSlowed}) as slowed,
      array_agg(w.id order by w.updated_at desc) filter (where w.state = 'paused' and not w.suspended) as paused_ids
    from (select * from ${db.tables.webhooks} limit ${maxCounted}::integer) w`
}

/** Each order chooses an index, so that dead letters can't hide retries. Blocked deliveries share theirs with retries. */
function deliveryCounts({ tables: { deliveries } }: Db, most: SQL): SQL {
  const count = (which: SQL): SQL =>
    sql`(select count(*) from (select from ${deliveries} d where ${which} limit (select ${most})) d)`
  return sql`select o.blocked, o.has_more,
      -- the index jumps around in the table, which only pays if there are many other rows to pass
      case when o.has_more then ${count(sql`d.state = 'dead'`)} else ${count(sql`d.state || ''::text = 'dead'`)} end as dead,
      case when o.has_more then ${count(sql`d.state = 'retrying' order by d.webhook_id, d.due_at`)} else o.retrying end as retrying
    from (
      select count(*) filter (where d.state = 'retrying') as retrying, count(*) filter (where d.state = 'blocked') as blocked,
        count(*) = 2 * ${most} as has_more
      from (select d.state from ${deliveries} d where d.state <> 'dead' order by d.webhook_id, d.unit limit (select 2 * ${most})) d) o`
}
