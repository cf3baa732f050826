// Gives one statement its own `lock_timeout`, without a further round trip or a change of the session.
//
// The timeout ends before the commit. A commit that notifies queues for a lock of the whole server, and giving up there
// would roll finished work back. Procedures end it themselves, and all other statements pass `untimedCommit`.
import { sql, type SQL } from 'drizzle-orm'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { openMainQuery } from './adapters/statement-text.ts'
import { fixedStatement, type FixedStatement, type Value } from './fixed-statement.ts'
import type { Executor } from './port.ts'
import { lockNotAvailable } from './translate-error.ts'

/** How long a statement waits for a lock, in milliseconds; null: as long as the caller's transaction allows. */
export type LockTimeout = number | null

/** When a call was made, on the database's clock, for `send_messages`. `infinity`: when its statement arrives. */
export type CalledAt = string

/** A condition that is always true, and sets the timeout until the statement ends. Postgres checks it before it reads a row. */
export function lockTimeout(timeoutMs: LockTimeout): SQL {
  if (timeoutMs === null) return sql`true`
  return sql`(select pg_catalog.set_config('lock_timeout', ${String(timeoutMs)}::text, true)) is not null`
}

/** The same as a text value, for statements that have no condition. @param calledAt for sends */
export function withLockTimeout(text: string, timeoutMs: LockTimeout, calledAt?: CalledAt): SQL {
  if (timeoutMs === null) return sql`${text}::text`
  const time =
    calledAt === undefined
      ? sql``
      : sql`, pg_catalog.left(pg_catalog.set_config('millrace.called_at', ${calledAt}::text, true), 0)`
  return sql`pg_catalog.concat(${text}::text, pg_catalog.left(pg_catalog.set_config('lock_timeout', ${String(timeoutMs)}::text, true), 0)${time})`
}

/** Like {@link withLockTimeout}, in a fixed statement. Its arguments are parameters, such as `$3`. */
export function withLockTimeoutText(argument: string, timeout: string, calledAt?: string): string {
  const time =
    calledAt === undefined ? '' : `, left(set_config('millrace.called_at', ${calledAt}::text, true), 0)`
  return `concat(${argument}, left(set_config('lock_timeout', ${timeout}::text, true), 0)${time})`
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
      // here already, because a text that changes on its way can't be prepared
      (named) =>
        untimedCommit(
          `${text(named)} where (select set_config('lock_timeout', $${parameter}::text, true)) is not null`,
        ),
    )
    return timed(on, [...values, String(timeoutMs)])
  }
}

const timedRows = 'millrace_timed'

/** If a query that commits by itself sets a timeout, makes it end that after its last row. Other texts stay as they are. */
export function untimedCommit(text: string): string {
  if (!text.includes("set_config('lock_timeout'") || text.includes(timedRows)) return text
  const opened = openMainQuery(text, timedRows)
  if (opened === null) return text
  return `${opened}
    ) select * from ${timedRows} where (select pg_catalog.set_config('lock_timeout', null, true)
      from (select pg_catalog.count(*) from ${timedRows}) c where c.count is not null) is not null`
}

/** Whether a statement has given up waiting for a lock. It has changed nothing. */
export function isLocked(error: unknown): boolean {
  if (!isMillraceError(error)) return false
  return error.details.sqlState === lockNotAvailable || isMislabelledTimeout(Object(error.cause))
}

/**
 * Now and then, Postgres reports the timeout of a wait for a contended row as a user's cancel. Only the text tells that
 * from `statement_timeout`, so a server with another language fails the call. A cancel at any other point may have come
 * after a procedure's commit, and a repeat would write twice.
 */
function isMislabelledTimeout({ code, message, where }: Record<string, unknown>): boolean {
  return (
    code === '57014' &&
    String(message).endsWith('user request') &&
    /^while [a-z ]+ tuple /.test(String(where))
  )
}

/** Catches the timeout: the statement has no answers. */
export function noneIfLocked(error: unknown): [] {
  if (isLocked(error)) return []
  throw error
}
