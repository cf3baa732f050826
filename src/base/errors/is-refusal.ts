import { isMillraceError } from './millrace-error.ts'

/**
 * Whether Postgres has rolled a statement back because of a value in it: the value is invalid, or an index, a constraint
 * or a trigger rejects it. An outage, a full disk, and a missing grant or migration meet all values alike, so they don't count.
 */
export function isRefusal(error: unknown): boolean {
  if (!isMillraceError(error)) return false
  const { code, where } = Object(error.cause) as Record<string, unknown>
  // Any other error only counts inside of a function. Outside, it may be the full queue of a notification, after the commit.
  if (error.code === 'DATABASE_ERROR' && where) return true
  return /^(22|23|54001|MR0(0[56]|1|20))/.test(String(error.details.sqlState ?? code))
}
