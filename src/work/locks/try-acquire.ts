import { runOnce } from '../../postgres/db/run-once.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { sql, type SQL } from 'drizzle-orm'
import { toDate, toNumber } from '../../postgres/db/decode.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { maxTtlMs, minTtlMs, type Lock } from './lock.ts'

/** Options of {@link tryAcquireLock}. */
export interface TryAcquireOptions extends TxOption {
  /** How long the lock is valid unless renewed: 100 to 86,400,000 ms. */
  ttlMs: number
}

/** The result of an attempt. */
export type LockAttempt =
  | { acquired: true; lock: Lock }
  /** Somebody else holds it. It expires after this time, unless it is renewed or released. */
  | { acquired: false; heldForMs: number }

/**
 * Acquires a lock if nobody holds it, otherwise returns null. By the database's clock, there is at most one holder
 * at a time, and each gets a higher fence than the last (Q4). One statement. With `{ tx }`, you hold the lock when
 * the transaction commits, and others wait until then.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function tryAcquireLock(
  db: Executor,
  name: string,
  options: TryAcquireOptions,
): Promise<Lock | null> {
  assertSharedName('lock', name)
  const attempt = await attemptLock(db, name, options)
  return attempt.acquired ? attempt.lock : null
}

/** Like {@link tryAcquireLock}, but also for Millrace's own locks, and returns how long to wait. */
export async function attemptLock(
  db: Executor,
  name: string,
  options: TryAcquireOptions,
): Promise<LockAttempt> {
  assertInteger(options.ttlMs, 'ttlMs', minTtlMs, maxTtlMs)
  const on = executorFor(db, options)
  const token = crypto.randomUUID()
  const { row, made } = await retryWhileLocked(on, options, { lock: name }, (timeoutMs) =>
    runOnce<AttemptRow, string>(on, attemptStatement(on, name, token, options.ttlMs, timeoutMs), {
      made: token,
      when: sql`r.fence is not null`,
    }),
  )
  if (row === undefined) throw new Error('the attempt returned no row')
  if (row.fence === null) return { acquired: false, heldForMs: toNumber(row.held_for_ms) }
  return { acquired: true, lock: { name, token: made, fence: toNumber(row.fence), until: toDate(row.until) } }
}

interface AttemptRow {
  fence: string | null
  until: unknown
  held_for_ms: string
}

/**
 * The clock is read again after the row was locked (`on conflict … where`), because that can take a while. The
 * first check only saves a write while the lock is held, and decides nothing.
 */
function attemptStatement(
  on: Executor,
  name: string,
  token: string,
  ttlMs: number,
  timeoutMs: LockTimeout,
): SQL {
  const { locks, lockFence } = on.tables
  const fence = sql`nextval(${`"${on.schema}"."${lockFence.seqName}"`}::text::regclass)`
  const until = sql`clock_timestamp() + ${ttlMs}::double precision * interval '1 millisecond'`
  return sql`
    with held as materialized (
      select l.until from ${locks} l where l.name = ${name}::text and l.until > clock_timestamp()
    ), taken as (
      insert into ${locks} as l (name, token, fence, until)
      select ${name}::text, ${token}::uuid, ${fence}, ${until} where not exists (select 1 from held) and ${lockTimeout(timeoutMs)}
      on conflict (name) do update
        set token = excluded.token, fence = ${fence}, until = ${until}, acquired_at = clock_timestamp()
        where l.until <= clock_timestamp()
      returning l.fence, l.until
    )
    select t.fence::text, ${isoText(sql`t.until`)} as until,
      coalesce((select greatest(0, ceil(extract(epoch from h.until - clock_timestamp()) * 1000.0)) from held h), 0)::bigint::text
        as held_for_ms
    from (select 1) one left join taken t on true`
}
