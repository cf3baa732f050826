import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { aborted, endedByBorrower } from '../../postgres/db/adapters/loan.ts'
import { isGuardsRefusal } from '../../postgres/db/guard-writes.ts'
import { sqlStateOf } from '../../postgres/db/sql-state.ts'
import { causes, translateError } from '../../postgres/db/translate-error.ts'

/**
 * Why a batch has failed. `event`: one of its events may be the cause. `limit`: the same, and a time limit of the database or its
 * client has ended it. `server`: the database is in trouble, or other transactions were in the way. `code`: the handler has ended the transaction, or made a call that it must not.
 */
export type Blame = 'event' | 'limit' | 'server' | 'code'

/** `statement_timeout`, `transaction_timeout`, and the `timeout` of Prisma. */
const timeLimits = new Set<unknown>(['57014', '25P04', 'P2028'])

/** @param statementError of the transaction's last statement that has failed. A handler may throw something else for it */
export function blameFor(error: unknown, statementError: unknown): Blame {
  const state = sqlStateOf(error)
  if (state === endedByBorrower || [...causes(error)].some(isGuardsRefusal)) return 'code'
  const own = [...causes(error)].find((cause) => isMillraceError(cause))
  // without a SQLSTATE, a handler's own error would pass for a lost connection
  const first = state === aborted ? statementError : state === undefined ? (own ?? statementError) : error
  if (first === undefined) return 'event'
  const code = sqlStateOf(first)
  if (timeLimits.has(code)) return 'limit'
  const translated = translateError(code === undefined ? first : { code, message: '' })
  return translated.code === 'DATABASE_UNAVAILABLE' || translated.code === 'DATABASE_BUSY'
    ? 'server'
    : 'event'
}
