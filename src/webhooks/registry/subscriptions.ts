import { sql, type SQL } from 'drizzle-orm'
import type { AgentSubscription } from '../../base/api/webhook.ts'
import { databaseMsText } from '../../postgres/db/database-clock.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'
import { canonicalJson } from '../../base/json/canonical-json.ts'
import { timeIn } from './create-webhook.ts'
import { failingSince } from './is-failing.ts'
import { webhookIdOf } from './webhook-id.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'

/** Identifies a subscription: subscribing again with the same values renews it. */
export interface SubscriptionKey extends Pick<AgentSubscription, 'owner' | 'event' | 'arguments'> {
  url: string
  /** The tenant whose events the owner gets. A user of an identity provider can belong to several customers. */
  tenant: string | null
}

/** The two ids of a subscription, for the agent and as a webhook. Both are derived from its key. */
export async function subscriptionIds(key: SubscriptionKey): Promise<{ id: string; webhookId: string }> {
  const hash = await sha256Hex(canonicalJson([key.owner, key.tenant, key.url, key.event, key.arguments]))
  return { id: `sub_${hash.slice(0, 32)}`, webhookId: await webhookIdOf(hash, key.tenant) }
}

/** The state of a subscription. */
export interface KnownSubscription {
  /** It hasn't expired. */
  live: boolean
  /** False: it was disabled because every attempt failed, or somebody paused it. */
  active: boolean
  /** The last event up to which all were delivered or given up; 0: there is none. */
  offset: number
  /** The secrets that sign, as they are stored, the current one first. */
  secrets: string[]
  /** Its credentials, as they are stored. */
  auth: string | null
  failingSince: string | null
  lastDeliveryAt: string | null
  /** The status of the last attempt, if an event is being retried. */
  lastStatus: number | null
  lastError: string | null
}

/** What is needed before an agent subscribes. */
export interface Subscriber {
  /** Null: there is no such subscription. */
  subscription: KnownSubscription | null
  /** The owner already has a subscription with the same URL, so the endpoint has been verified. */
  verified: boolean
  /** How many subscriptions of the owner haven't expired. All keys of a customer count as one owner. */
  owned: number
  /** Its tenant is suspended, so nothing may be sent. */
  suspended: boolean
  installationId: string
  /** The database's time, in milliseconds since 1970. */
  databaseMs: number
}

/** Reads a subscription, and what else its owner has. One statement. */
export async function readSubscriber(
  db: Db,
  { webhookId, owner, url, tenant }: { webhookId: string; owner: string; url: string; tenant: string | null },
): Promise<Subscriber> {
  const { webhooks, installation, tenants } = db.tables
  const [row] = await runQuery<{ found: string }>(
    db,
    sql`select json_build_object(
        'subscription', (select ${subscriptionJson(db)} from ${webhooks} w
          where w.id = ${webhookId}::text and w.owner = ${owner}::text),
        'verified', exists (
          select 1 from ${webhooks} w where w.owner = ${owner}::text and w.url = ${url}::text),
        'owned', ${qualified(db, 'count_webhooks')}(null::integer, ${tenant}::text, ${owner}::text, false),
        'suspended', exists (
          select 1 from ${tenants} t where t.name = ${tenant}::text and t.suspended_at is not null),
        'installationId', i.id, 'databaseMs', ${sql.raw(databaseMsText)}::bigint)::text as found
      from ${installation} i`,
  )
  return JSON.parse(row?.found ?? '{}') as Subscriber
}

function subscriptionJson(db: Db): SQL {
  const { webhookSecrets, deliveries, deliveryReceipts, successes, events } = db.tables
  const open = (what: SQL): SQL => sql`(select ${what} from ${deliveries} d
      where d.webhook_id = w.id and d.state <> 'dead' order by d."offset" limit 1)`
  const passed = sql`coalesce(${open(sql`d."offset" - 1`)}, w."offset")`
  return sql`json_build_object(
      'live', w.expires_at is null or w.expires_at > clock_timestamp(),
      'active', w.state = 'active' and not w.suspended,
      'offset', (select coalesce(max(e."offset"), 0) from ${events} e
        where e.stream_id = w.stream_id and (w.tenant is null or e.tenant = w.tenant) and e."offset" <= ${passed}),
      'secrets', (select json_agg(k.sealed order by k.expires_at desc nulls first) from ${webhookSecrets} k
        where k.webhook_id = w.id and (k.expires_at is null or k.expires_at > clock_timestamp())),
      'auth', w.sealed_auth, 'failingSince', ${isoText(failingSince())},
      'lastDeliveryAt', ${isoText(
        sql`greatest((select r.at from ${deliveryReceipts} r where r.webhook_id = w.id and r.count > 0 order by r.at desc limit 1),
          (select s.at from ${successes} s where s.webhook_id = w.id order by s.id desc limit 1))`,
      )},
      'lastStatus', ${open(sql`d.last_status`)}, 'lastError', ${open(sql`d.last_error`)})`
}

/**
 * Renews a subscription that hasn't expired: its time starts again. If it was disabled, it continues, because the
 * agent has just shown that it works. If somebody paused it, it stays paused. Returns when it expires; undefined:
 * there is none. One statement.
 */
export async function renewSubscription(
  db: Db,
  webhookId: string,
  ttlMs: number | null,
  { by }: ByOption = {},
): Promise<{ expiresAt: string | null } | undefined> {
  const { webhooks } = db.tables
  const ifDisabled = (then: SQL, otherwise: SQL): SQL =>
    sql`case when w.state = 'disabled' then ${then} else ${otherwise} end`
  const [row] = await runQuery<{ until: string | null }>(
    db,
    sql`with found as (
        select o.id, o.state from ${webhooks} o
        where o.id = ${webhookId}::text and (o.expires_at is null or o.expires_at > clock_timestamp()) for update
      ), renewed as (
        update ${webhooks} w set expires_at = ${timeIn(ttlMs)}, updated_at = clock_timestamp(),
          state = ${ifDisabled(sql`'active'`, sql`w.state`)}, state_reason = ${ifDisabled(sql`null`, sql`w.state_reason`)},
          disable_after = ${ifDisabled(sql`null`, sql`w.disable_after`)}
        from found f where w.id = f.id returning w.id, w.stream_id, w.tenant, w.expires_at, f.state = 'disabled' as resumed
      )
      select ${isoText(sql`r.expires_at`)} as until,
        case when r.resumed then ${qualified(db, 'wake_webhook')}(r.id)::text end,
        case when r.resumed then ${qualified(db, 'wake_stream')}(r.stream_id)::text end,
        ${audited(db, 'webhook.updated', 'renewed', by, { state: sql`r.resumed` })} as audited
      from renewed r`,
  )
  return row && { expiresAt: row.until }
}

/**
 * Ends a subscription. It is kept for a day, as if it had expired. Returns whether it exists. One statement.
 */
export async function endSubscription(
  db: Db,
  webhookId: string,
  owner: string,
  { by }: ByOption = {},
): Promise<boolean> {
  const { webhooks } = db.tables
  const rows = await runQuery(
    db,
    sql`with ended as (
        update ${webhooks} w set expires_at = least(w.expires_at, clock_timestamp()), updated_at = clock_timestamp(),
          lease_token = null, lease_until = null
        where w.id = ${webhookId}::text and w.owner = ${owner}::text returning w.id, w.stream_id, w.tenant
      )
      select ${qualified(db, 'wake_webhook')}(e.id)::text,
        ${audited(db, 'webhook.updated', 'ended', by, { expiresAt: sql`true` })} as audited
      from ended e`,
  )
  return rows.length > 0
}

/** Deletes all subscriptions of an owner. One statement. */
export async function endSubscriptionsOf(db: Db, owner: string): Promise<void> {
  await runQuery(
    db,
    sql`delete from ${db.tables.webhooks} w where w.owner = ${owner}::text returning 1 as gone`,
  )
}

/** Deletes an expired subscription, to make room for a new one. One statement. */
export async function forgetExpired(db: Db, webhookId: string): Promise<void> {
  await runQuery(
    db,
    sql`delete from ${db.tables.webhooks} w
      where w.id = ${webhookId}::text and w.expires_at <= clock_timestamp() returning 1 as gone`,
  )
}
