import { sql } from 'drizzle-orm'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { environmentNameRule, isEnvironmentName } from '../../base/names/labels.ts'
import { tablesWhere } from '../schema/table-rules.ts'
import { toNumber } from './decode.ts'
import { readOwner, type DatabaseOwner } from './environment.ts'
import type { Db, Executor } from './port.ts'
import { qualified, runQuery } from './run.ts'

/** Options of {@link adoptEnvironment}. */
export interface AdoptOptions {
  /**
   * The name of the environment: 1 to 64 letters, digits, `.`, `_` and `-`, not beginning with `-`. Default: the
   * environment of `db`, or the current name of the database.
   */
  environment?: string
  /**
   * Leave webhooks and queues with a target active, so that the copy delivers to the same endpoints as its original.
   * Default: false, they are paused.
   */
  keepWebhooks?: boolean
  /**
   * Set this for the original database, to name it, or after it was moved or upgraded: the installation id, leases,
   * webhooks and queues stay as they are. Default: false.
   */
  keepIdentity?: boolean
  /**
   * Set this for a restored backup that replaces the original. It implies `keepIdentity` and `again`, and raises new
   * offsets, ids and fences by a million, even if the server shows no sign of the restore (S1, D1). Default: false.
   */
  restored?: boolean
  /** Adopt the database even if it already belongs to the environment. Default: false. */
  again?: boolean
  /** Only return what would be done. Default: false. */
  dryRun?: boolean
}

/** The identity of a database. */
export interface Identity {
  installationId: string
  environment: string | null
}

/** What {@link adoptEnvironment} did, or would do in a dry run. */
export interface Adopted {
  before: Identity
  /** In a dry run, the installation id isn't the one that the database will get. */
  after: Identity
  /** Webhooks that were active and are now paused. */
  webhooksPaused: number
  /** Queues with a target that were active and are now paused. */
  queuesPaused: number
  /** Leases that were ended: on webhooks, messages and locks. */
  leasesDropped: { webhooks: number; messages: number; locks: number }
}

/** How long open writes have to finish. */
const lockTimeout = '10s'

/**
 * Assigns a copied database to an environment (W7). A branch or a restored copy has the webhooks, due retries,
 * schedules and leased work of its original. In one transaction, this
 * - sets a new installation id, so that receivers can tell its deliveries from the original's (`webhook-id`
 *   differs);
 * - ends every lease, so that workers of the original can't settle anything here. Leased messages are available
 *   again, and the attempt doesn't count;
 * - pauses active webhooks, and queues with a target;
 * - ends the tenants' tokens and portal links, so that those of one database don't work in the other.
 *
 * Offsets, retries, dead letters and schedules stay and continue from when the copy was made. Schedules catch up on
 * missed times by their own policy. Workers of this environment that are already waiting are woken.
 *
 * @throws INVALID_INPUT; CONFLICT if it already belongs to the environment, or is a copy that would keep its original's name or
 *   still has a subscription; NOT_MIGRATED; TRANSACTION_UNSUPPORTED with neon-http; DATABASE_BUSY if open writes don't finish within 10 s
 */
export async function adoptEnvironment(db: Db, options: AdoptOptions): Promise<Adopted> {
  if (options.environment !== undefined && !isEnvironmentName(options.environment))
    throw invalidInput('environment', environmentNameRule)
  let adopted: Adopted | undefined
  try {
    await db.transaction(async (tx) => {
      adopted = await adopt(tx, options)
      if (options.dryRun === true) throw undo
    })
  } catch (error) {
    if (error !== undo) throw error
  }
  return adopted!
}

/** Thrown to roll back a dry run. */
const undo = new Error('a dry run')

async function adopt(db: Executor, options: AdoptOptions): Promise<Adopted> {
  const { restored = false } = options
  await lockWriters(db)
  const environment = options.environment ?? db.environment ?? (await readOwner(db)).environment
  const tx = { ...db, environment }
  const before = await readOwner(tx)
  if (before.environment === environment && before.problem === null && options.again !== true && !restored) {
    const whose =
      environment === null ? 'is not a copy, and has no name' : `already belongs to "${environment}"`
    throw new MillraceError('CONFLICT', `the database ${whose}`, { details: { environment } })
  }
  const keeps = options.keepIdentity === true || restored
  // a copy would run the original's jobs under its name, and a moved original would lose its id and pause its webhooks
  if (before.isElsewhere && !keeps && options.again !== true)
    throw new MillraceError(
      'CONFLICT',
      `the database was moved or copied since it was named "${environment}". If it is a copy, pass --environment with another name. Only if it replaces the original, add --keep-identity`,
    )
  if (!keeps && options.keepWebhooks !== true) await assertUnsubscribed(tx)
  await takeOver(tx, keeps)
  const changes: Changes = keeps
    ? { webhooksPaused: 0, queuesPaused: 0, leasesDropped: { webhooks: 0, messages: 0, locks: 0 } }
    : await detach(tx, options.keepWebhooks === true)
  // a rollback wouldn't undo a change of the sequence
  if (options.dryRun !== true) await skipLostOffsets(tx, restored)
  await wakeAll(tx)
  // a commit that notifies has to wait for its turn
  await runQuery(tx, sql`set local lock_timeout to default`)
  return {
    before: identityOf(before),
    after: identityOf(await readOwner(tx)),
    ...changes,
  }
}

/** The original's next change of a row would arrive with its state, and end the pause. */
async function assertUnsubscribed(tx: Executor): Promise<void> {
  const subscribed = await runQuery(
    tx,
    sql`select 1 from pg_catalog.pg_subscription_rel r join pg_catalog.pg_class c on c.oid = r.srrelid
      join pg_catalog.pg_namespace n on n.oid = c.relnamespace
      where n.nspname = ${tx.schema}::name and c.relname = any ('{webhooks,queues}'::name[])`,
  )
  if (subscribed.length > 0)
    throw new MillraceError(
      'CONFLICT',
      `logical replication still writes to schema "${tx.schema}", and would resume the webhooks that this pauses: drop the subscription first`,
    )
}

/** `continue_offsets` makes a gap if the stored history isn't the server's, and then stores the server's. */
async function skipLostOffsets(tx: Executor, restored: boolean): Promise<void> {
  if (restored) {
    // sessions that have published before don't check the history again, so they must not take offsets meanwhile
    await runQuery(tx, sql`lock table ${tx.tables.events} in share mode`)
    await runQuery(
      tx,
      sql`update ${tx.tables.installation} set server_history = 'restored' where singleton = 1`,
    )
  }
  await runQuery(tx, sql`select ${qualified(tx, 'continue_offsets')}(true)::text`)
}

type Changes = Omit<Adopted, 'before' | 'after'>

/** Cuts a copy off from its original, as `tableRules` says. */
async function detach(tx: Executor, keepsSending: boolean): Promise<Changes> {
  for (const key of tablesWhere((rule) => rule.adopt === 'clear'))
    await runQuery(tx, sql`delete from ${tx.tables[key]} where true`)
  // tenants' tokens and the console's sessions depend on rows without scopes, and the next one creates a new row
  await runQuery(tx, sql`delete from ${tx.tables.apiKeys} k where cardinality(k.scopes) = 0`)
  // a forwarder of the copy must not wake the original's app
  await runQuery(tx, sql`update ${tx.tables.deployments} set url = null where url is not null`)
  // the other rows only count while their process has a session here
  await runQuery(
    tx,
    sql`delete from ${tx.tables.workers} w where w.kind = 'drain' or coalesce(w.polls_until, w.sleeps_until) is not null`,
  )
  const { paused, leases } = await changeWebhooks(tx, keepsSending)
  return {
    webhooksPaused: paused,
    queuesPaused: keepsSending ? 0 : await pauseTargets(tx),
    leasesDropped: { webhooks: leases, messages: await returnMessages(tx), locks: await freeLocks(tx) },
  }
}

async function pauseTargets(tx: Executor): Promise<number> {
  const paused = await runQuery(
    tx,
    sql`update ${tx.tables.queues} q set paused = true where q.target_url is not null and not q.paused returning q.id`,
  )
  return paused.length
}

/**
 * Waits for open writes and blocks new ones, so that nothing is claimed between the steps. Readers aren't affected.
 */
async function lockWriters(tx: Executor): Promise<void> {
  const { installation, webhooks, messages, locks } = tx.tables
  await runQuery(tx, sql`select set_config('lock_timeout', ${lockTimeout}::text, true)`)
  await runQuery(
    tx,
    sql`lock table ${installation}, ${webhooks}, ${messages}, ${locks} in share row exclusive mode`,
  )
}

function identityOf({ installationId, environment }: DatabaseOwner): Identity {
  return { installationId, environment }
}

/** Setting the id, even to the same one, also takes over rows that were loaded: see renew_ancestry.sql. */
async function takeOver(tx: Executor, keeps: boolean): Promise<void> {
  await runQuery(
    tx,
    sql`update ${tx.tables.installation} set environment = ${tx.environment}::text,
      database_identity = ${qualified(tx, 'database_identity')}(),
      id = case when ${keeps}::boolean then id else gen_random_uuid() end
      where singleton = 1`,
  )
}

async function changeWebhooks(tx: Executor, keeps: boolean): Promise<{ paused: number; leases: number }> {
  const { webhooks } = tx.tables
  const [row] = await runQuery<{ paused: string; leases: string }>(
    tx,
    sql`with was as (
        select w.id, w.state = 'active' and not ${keeps}::boolean as pauses, w.lease_token is not null as leased
        from ${webhooks} w
      ), changed as (
        update ${webhooks} w
        set state = case when was.pauses then 'paused' else w.state end,
            lease_token = null, lease_until = null, lease_version = w.lease_version + 1,
            updated_at = clock_timestamp()
        from was where was.id = w.id and (was.pauses or was.leased)
        returning was.pauses, was.leased
      )
      select count(*) filter (where c.pauses)::text as paused, count(*) filter (where c.leased)::text as leases
      from changed c`,
  )
  return { paused: toNumber(row?.paused), leases: toNumber(row?.leases) }
}

/**
 * As if the messages had never been started. After that, in a statement that sees the change, messages with the
 * same keys are released. A started run with `atMostOnce` keeps its lease, and fails when that ends (R23).
 */
async function returnMessages(tx: Executor): Promise<number> {
  const [row] = await runQuery<{ returned: string; keys: string }>(
    tx,
    sql`with returned as (
        update ${tx.tables.messages} m
        set state = 'ready', due_at = null, lease_token = null, attempts = m.attempts - 1
        where m.state = 'leased' and (m.provisional is not false or m.attempts < m.max_attempts)
        returning m.queue_id, m.key
      )
      select count(*)::text as returned,
        coalesce(json_agg(distinct jsonb_build_object('queue_id', r.queue_id, 'key', r.key))
          filter (where r.key is not null), '[]')::text as keys
      from returned r`,
  )
  await runQuery(
    tx,
    sql`select ${qualified(tx, 'release_keys')}(k.queue_id, array_agg(k.key order by k.key))::text as released
      from json_to_recordset(${row?.keys ?? '[]'}::json) as k (queue_id integer, key text)
      group by k.queue_id`,
  )
  return toNumber(row?.returned)
}

/** The rows stay, so that fences keep increasing. */
async function freeLocks(tx: Executor): Promise<number> {
  const freed = await runQuery(
    tx,
    sql`update ${tx.tables.locks} l set token = null, until = clock_timestamp()
      where l.token is not null and l.until > clock_timestamp() returning 1 as freed`,
  )
  return freed.length
}

/** Sent at commit: everyone who waits in this database checks for work again. */
async function wakeAll(tx: Executor): Promise<void> {
  const { streams, queues } = tx.tables
  await runQuery(
    tx,
    sql`select count(${qualified(tx, 'wake_stream')}(s.id)::text)::text as woken from ${streams} s`,
  )
  await runQuery(
    tx,
    sql`select count(${qualified(tx, 'wake_queue')}(q.id)::text)::text as woken from ${queues} q`,
  )
  await runQuery(
    tx,
    sql`select pg_notify(${`${tx.schema}.wake`}::text, 't')::text as woken, ${qualified(tx, 'wake_forwarders')}()::text`,
  )
}
