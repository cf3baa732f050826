// Gives one statement its own `lock_timeout`, without a further round trip or a change of the session.
import { sql, type SQL } from 'drizzle-orm'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { fixedStatement, type FixedStatement, type Value } from './fixed-statement.ts'
import type { Executor } from './port.ts'
import { lockNotAvailable } from './translate-error.ts'

/** How long a statement waits for a lock, in milliseconds; null: as long as the caller's transaction allows. */
export type LockTimeout = number | null

/** A condition that is always true, and sets the timeout until the statement ends. Postgres checks it before it reads a row. */
export function lockTimeout(timeoutMs: LockTimeout): SQL {
  if (timeoutMs === null) return sql`true`
  return sql`(select pg_catalog.set_config('lock_timeout', ${String(timeoutMs)}::text, true)) is not null`
}

/** The same as a text value, for statements that have no condition. */
export function withLockTimeout(text: string, timeoutMs: LockTimeout): SQL {
  if (timeoutMs === null) return sql`${text}::text`
  return sql`pg_catalog.concat(${text}::text, pg_catalog.left(pg_catalog.set_config('lock_timeout', ${String(timeoutMs)}::text, true), 0))`
}

/** Like {@link withLockTimeout}, in a fixed statement. @param parameter the one with the timeout, such as `$3` */
export function withLockTimeoutText(argument: string, parameter: string): string {
  return `concat(${argument}, left(set_config('lock_timeout', ${parameter}::text, true), 0))`
}

/** Like `fixedStatement`, for a `select` without `where` that takes a timeout. */
export function timedStatement(
  text: Parameters<typeof fixedStatement>[0],
): (on: Executor, values: readonly Value[], timeoutMs?: LockTimeout) => SQL {
  const plain = fixedStatement(text)
  let timed: FixedStatement | undefined
  return (on, values, timeoutMs = null) => {
    if (timeoutMs === null) return plain(on, values)
    // the closure stays, so it must not hold the values
    const parameter = values.length + 1
    timed ??= fixedStatement(
      (named) =>
        `${text(named)} where (select set_config('lock_timeout', $${parameter}::text, true)) is not null`,
    )
    return timed(on, [...values, String(timeoutMs)])
  }
}

/** Whether a statement has given up waiting for a lock. It has changed nothing. */
export function isLocked(error: unknown): boolean {
  return isMillraceError(error) && error.details.sqlState === lockNotAvailable
}

/** Catches the timeout: the statement has no answers. */
export function noneIfLocked(error: unknown): [] {
  if (isLocked(error)) return []
  throw error
}
