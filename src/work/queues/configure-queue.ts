import { sql, type Column, type SQL } from 'drizzle-orm'
import { parseBody } from '../../base/api/parse-body.ts'
import { queueChange, queueLimits, type ConfiguredQueue, type QueueChange } from '../../base/api/queue.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { runOnce } from '../../postgres/db/run-once.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { signingSecret } from '../../webhooks/registry/signing-secret.ts'
import type { Sealer } from '../../webhooks/sealing/seal.ts'
import { originOf } from '../../webhooks/sealing/stored-credentials.ts'
import { sealSecret } from '../../webhooks/sealing/stored-secret.ts'
import { readTarget, type TargetPolicy } from '../../webhooks/sending/targets/target-url.ts'
import { secretContext, settingsColumns, toSettings, type SettingsRow } from './queue-settings.ts'
import { sealTargetAuth } from './target-auth.ts'

/** The rules for targets, and how their secrets are stored. */
export interface TargetRules {
  /** Encrypts secrets. Null: there is no encryption key, so a target can only keep those that it has. */
  sealer: Sealer | null
  /** Which URLs are allowed. */
  policy: TargetPolicy
}

const defaultRules: TargetRules = { sealer: null, policy: {} }

/**
 * Changes some settings of a queue, and creates the queue if needed. They apply to all waiting messages. Messages that
 * are being processed or sent aren't affected. One statement, and one more for a target without an encryption key.
 *
 * @param options `rules`: default https, public addresses and no encryption key
 * @throws INVALID_NAME, INVALID_INPUT, TARGET_FORBIDDEN; INVALID_SETTING for a new secret without an encryption key
 */
export async function configureQueue(
  db: Db,
  queue: string,
  change: QueueChange,
  options: TxOption & { rules?: TargetRules } = {},
): Promise<ConfiguredQueue> {
  assertSharedName('queue', queue)
  const { rules = defaultRules } = options
  const { target, ...limits } = parseBody(queueChange, change)
  const on = executorFor(db, options)
  const read = target ? readTarget(target.url, rules.policy, 'target.url') : null
  const stored = target && rules.sealer === null ? await storedSecrets(on, queue) : undefined
  const keepsSecret = stored !== undefined && target?.secret === undefined
  const made = target && !keepsSecret ? await signingSecret({ secret: target.secret }) : null
  const sealed = made
    ? await sealSecret(rules.sealer, made.secret, secretContext(queue), stored?.secret)
    : (stored?.secret ?? null)
  const keepsAuth = read?.auth?.username === '***' && read.auth.password === ''
  const auth = read && !keepsAuth ? await sealTargetAuth(rules.sealer, queue, read, stored?.auth) : null
  const values = {
    ...limitValues(on, splitRates(limits)),
    ...(target === undefined ? {} : targetValues(read && { ...target, url: read.url }, sealed, auth)),
  }
  const names = Object.keys(values)
  const changes = names
    .filter((name) => !(keepsAuth && name === 'target_auth'))
    .map((name) => sql`${sql.identifier(name)} = ${changeOf(name, target?.secret === undefined)}`)
  const limitsKeys = limits.keyConcurrency !== undefined || limits.keyRateLimit !== undefined
  const { row, made: shown } = await runOnce<
    SettingsRow & { is_new: boolean | null; is_created: boolean },
    typeof made
  >(
    on,
    sql`with changed as (
        insert into ${on.tables.queues} as q (${sql.join(
          ['name', ...names].map((name) => sql.identifier(name)),
          sql`, `,
        )})
        select ${sql.join([sql`${queue}::text`, ...Object.values(values)], sql`, `)}
        where ${keepsAuth ? hasAuthFor(on, queue, read.url) : sql`true`}
        on conflict (name) do update set ${sql.join([sql`name = excluded.name`, ...changes], sql`, `)}
        returning *
      ), ${countLeased(on)}${limitsKeys ? sql`, ${unblockAll(on)}` : sql``}
      select ${settingsColumns(on)}, q.target_secret = ${sealed}::text as is_new, ${qualified(on, 'wake_queue')}(q.id),
        pg_notify(${`${on.schema}.wake`}::text, 't'), not exists (select from ${on.tables.queues} o where o.id = q.id) as is_created
      from changed q`,
    { made },
  )
  if (row === undefined)
    throw invalidInput(
      'target.url',
      'needs user:password in place of ***, because none are stored for its origin',
    )
  const settings = toSettings(row)
  // no error, because a job can be paused before its first deploy
  if (row.is_created && names.join() === 'paused')
    return {
      ...settings,
      warning: `There was no queue or job "${queue}", so it was created. Check the name.`,
    }
  if (shown === null || !row.is_new) return settings
  const { secret, publicKey } = shown
  return { ...settings, secret, ...(publicKey === null ? {} : { publicKey }) }
}

/** Those of a queue's target; undefined: it has no target. */
async function storedSecrets(
  on: Executor,
  queue: string,
): Promise<{ secret: string; auth: string | null } | undefined> {
  const [row] = await runQuery<{ secret: string; auth: string | null }>(
    on,
    sql`select q.target_secret as secret, q.target_auth as auth from ${on.tables.queues} q
      where q.name = ${queue}::text and q.target_secret is not null`,
  )
  return row
}

function hasAuthFor(on: Executor, queue: string, url: string): SQL {
  return sql`exists (select from ${on.tables.queues} o
    where o.name = ${queue}::text and o.target_auth is not null and starts_with(o.target_url, ${originOf(url)}))`
}

function limitValues({ tables: { queues } }: Executor, change: QueueChange): Record<string, SQL> {
  const { paused, startLimit: starts, keyStartLimit: keyStarts } = change
  const given: [Column, unknown][] = [
    ...queueLimits.map(({ name }): [Column, unknown] => [queues[name], change[name]]),
    [queues.paused, paused],
    [queues.startLimit, starts && starts.starts],
    [queues.startPeriodMs, starts && starts.perMs],
    [queues.keyStartLimit, keyStarts && keyStarts.starts],
    [queues.keyStartPeriodMs, keyStarts && keyStarts.perMs],
  ]
  const named = given.filter(([, value]) => value !== undefined)
  return Object.fromEntries(
    named.map(([column, value]) => [
      column.name,
      sql`${value === null ? null : String(value)}::text::${sql.raw(column.getSQLType())}`,
    ]),
  )
}

/**
 * Gives each rate limit of a change in both of its stored forms, so that one replaces the other.
 *
 * @throws INVALID_INPUT
 */
export function splitRates(change: QueueChange): QueueChange {
  const split = { ...change }
  for (const { name, inPeriod } of queueLimits) {
    const rate = change[name]
    if (inPeriod === undefined || rate === undefined) continue
    if (typeof rate !== 'object' || rate === null) split[inPeriod] ??= null
    else if (change[inPeriod])
      throw invalidInput(name, 'must be a number or null, because a start limit is given too')
    // always in this order, because a deployment is known by the hash of its declarations
    else Object.assign(split, { [name]: null, [inPeriod]: { starts: rate.starts, perMs: rate.perMs } })
  }
  return split
}

function targetValues(
  target: NonNullable<QueueChange['target']> | null,
  sealed: string | null,
  auth: string | null,
): Record<string, SQL> {
  const timeoutMs = target === null ? null : (target.timeoutMs ?? defaultTimeoutMs)
  return {
    target_url: sql`${target && target.url}::text`,
    target_timeout_ms: sql`${timeoutMs}::integer`,
    target_secret: sql`${sealed}::text`,
    target_auth: sql`${auth}::text`,
    // a count would repeat after lost commits, and a sender would keep a target that was lost (D1)
    target_version: sql`floor(random() * 1e9::double precision)::integer + 1`,
  }
}

export const defaultTimeoutMs = 30_000

/**
 * The new value for a column of an existing queue. @param keepsSecret no secret was given, so the current one stays
 */
function changeOf(name: string, keepsSecret: boolean): SQL {
  if (name === 'target_secret' && keepsSecret)
    return sql`case when excluded.target_url is not null then coalesce(q.target_secret, excluded.target_secret) end`
  return sql`excluded.${sql.identifier(name)}`
}

/** Unblocks all messages if more of a key may run now. The next claims block those that still have to wait. */
function unblockAll(on: Executor): SQL {
  const { messages, queues } = on.tables
  return sql`unblocked as (
    update ${messages} m
    set state = case when m.due_at > clock_timestamp() then 'delayed' else 'ready' end,
      due_at = case when m.due_at > clock_timestamp() then m.due_at end
    where m.id in (
      select b.id from ${messages} b join changed q on b.queue_id = q.id
      -- this statement still sees the queue as it was
      join ${queues} was on was.id = q.id and (was.key_concurrency is distinct from q.key_concurrency
        or q.key_concurrency > 1 and was.key_rate_limit is distinct from q.key_rate_limit)
      where b.state = 'blocked'
      for update of b skip locked))`
}

/**
 * Messages that were leased before there was a limit now count as well, except those that are just being settled.
 */
function countLeased(on: Executor): SQL {
  const { messages } = on.tables
  return sql`counted as (
    update ${messages} m set counted = true where m.id in (
      select l.id from ${messages} l join changed q on l.queue_id = q.id
      where q.concurrency is not null and l.state in ('delayed', 'leased') and l.state = 'leased' and l.counted is null
      for update of l skip locked))`
}
