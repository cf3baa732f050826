import type pg from 'pg'
import { publishEvents } from '../../../../src/events/streams/publish-events.ts'
import { executorFor, type Db } from '../../../../src/postgres/db/port.ts'
import type { World } from './world.ts'

export const minute = 60_000
export const hour = 60 * minute

/**
 * Each stream has two events, which a state calls 1 and 2. Both were published at this time.
 * All times are milliseconds from now.
 */
export const publishedAt = -3 * hour

/** The columns that make up a webhook's state. */
export interface State {
  state: 'active' | 'paused' | 'disabled'
  suspended: boolean
  expiresAt: number | null
  saturated: boolean
  dueAt: number | null
  slowedUntil: number | null
  seenThrough: number | null
  /** The lease is another worker's. */
  leaseUntil: number | null
  offset: number
  tenant: string | null
  /** Workers have the code of `ours`, but not of `theirs`. */
  format: 'standard' | 'ours' | 'theirs'
  /** Workers have the key `known`. `oldSecret` is from before a rotation, and signs until `oldSecretUntil`. */
  sealed: { secret?: string; auth?: string; headers?: string; oldSecret?: string; oldSecretUntil?: number }
}

/** A stored state. It has a stream of its own, whose name is the webhook's id. */
export interface Stored extends State {
  id: string
  streamId: number
  /** The real offset of event 1. */
  first: number
}

/** A database whose clock stands still, in which states can be stored and undone. */
export interface StateStore {
  db: Db
  /** Runs SQL. {@link at} and {@link msOf} convert times. */
  sql<Row extends object>(text: string, values?: unknown[]): Promise<Row[]>
  /** Stores up to {@link mostStates} states as the only webhooks. Afterwards, it undoes that and all that `use` has written. */
  with(states: readonly State[], use: (stored: Stored[]) => Promise<void>): Promise<void>
}

/** A claim lists no more unreadable webhooks than this. */
export const mostStates = 20

const now = `('2030-01-01 00:00:00+00'::timestamptz)`
export const at = (ms: string | number): string => `(${now} + (${ms})::float8 * interval '1 millisecond')`
export const msOf = (time: string): string => `(extract(epoch from ${time} - ${now}) * 1000)::integer`

/** Every combination of the values. */
export function combinations(values: { [Column in keyof State]: readonly State[Column][] }): State[] {
  return Object.entries(values).reduce<object[]>(
    (rows, [column, choices]) => rows.flatMap((row) => choices.map((value) => ({ ...row, [column]: value }))),
    [{}],
  ) as State[]
}

/** One rule is about the second before a retry. With a running clock, a busy machine would miss that second. */
const stopClock = `do $do$ declare
    v_clock constant text := '(pg_catalog[.])?\\m(now|clock_timestamp)[(][)]';
    v_text text;
  begin
    set local check_function_bodies = off;
    for v_text in select pg_get_functiondef(oid) from pg_proc where pronamespace = 'millrace'::regnamespace and prosrc ~ v_clock loop
      execute regexp_replace(v_text, v_clock, $$${now}$$, 'g');
    end loop;
    alter table millrace.backlog alter due_at set default ${now};
  end $do$`

const insertStates = `with s as (
    select *, case when "leaseUntil" is not null then gen_random_uuid() end as token
      from json_to_recordset($1) as s (id text, "streamId" integer, first integer, state text, suspended boolean, "expiresAt" integer,
        saturated boolean, "dueAt" integer, "slowedUntil" integer, "seenThrough" integer, "leaseUntil" integer,
        "offset" integer, tenant text, format text, sealed json)
  ), webhooks as (
    insert into millrace.webhooks (id, stream_id, state, suspended, expires_at, saturated, due_at, slowed_until, seen_through,
        lease_token, lease_until, "offset", tenant, format, sealed_auth, sealed_headers, auth, credentials_origin,
        url, ordering, signature, max_attempts, timeout_ms, updated_at)
      select id, "streamId", state, suspended, ${at('"expiresAt"')}, saturated, ${at('"dueAt"')}, ${at('"slowedUntil"')},
          first + "seenThrough" - 1, token, ${at('"leaseUntil"')}, first + "offset" - 1, tenant, format,
          sealed ->> 'auth', sealed ->> 'headers',
          case when sealed ->> 'auth' is not null then '{"type":"basic"}'::json end,
          case when coalesce(sealed ->> 'auth', sealed ->> 'headers') is not null then 'https://example.test/' end,
          'https://example.test/', 'key', 'v1', 5, 1000, ${at(publishedAt)}
        from s
  ), retries as (
    -- a due time that no pause explains is that of a retry, which settle_webhook reads
    insert into millrace.deliveries (webhook_id, "offset", state, attempts, due_at)
      select id, first, 'retrying', 1, ${at('"dueAt"')} from s where nullif("dueAt", "slowedUntil") is not null
  ), leases as (
    insert into millrace.webhook_leases (token, webhook_ids, held, ends_at)
      select token, array[id], 1, ${at('"leaseUntil"')} from s where token is not null
  )
  insert into millrace.webhook_secrets (id, webhook_id, sealed, expires_at)
    select id, id, coalesce(sealed ->> 'secret', 'whsec_plain'), null from s
    union all
    select id || ' old', id, sealed ->> 'oldSecret', ${at(`sealed ->> 'oldSecretUntil'`)} from s where sealed ->> 'oldSecret' is not null`

export async function openStateStore(world: World): Promise<StateStore> {
  const event = { type: 'a', dataText: '0', tenant: 'acme' }
  for (let n = 0; n < mostStates; n++) await publishEvents(world.db, `s${n}`, [event, event])
  await world.sql(stopClock)
  await world.sql(`update millrace.events set published_at = ${at(publishedAt)}`)
  const streams = await world.sql<Pick<Stored, 'id' | 'streamId' | 'first'>>(
    `select s.name as id, s.id as "streamId", min(e."offset")::integer as first
      from millrace.streams s join millrace.events e on e.stream_id = s.id group by s.id order by s.id`,
  )
  // The second event is new. The streams were just checked, or check_backlog would clear `saturated` after a pause.
  await world.sql(`insert into millrace.routed_streams (stream_id, through, checked_at)
    select stream_id, min("offset"), ${now} from millrace.events group by stream_id`)
  const client: pg.Client = await world.transaction('select')
  return {
    db: { ...world.db, ...executorFor(world.db, { tx: client }) },
    sql: async (text, values) => (await client.query(text, values)).rows,
    async with(states, use) {
      const stored = states.map((state, n) => ({ ...state, ...streams[n]! }))
      try {
        await client.query({ name: 'states', text: insertStates, values: [JSON.stringify(stored)] })
        await use(stored)
      } finally {
        await client.query('rollback and chain')
      }
    },
  }
}
