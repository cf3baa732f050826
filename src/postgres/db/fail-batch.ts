import { sql, type SQL } from 'drizzle-orm'
import { commitsWithOthers } from './batch.ts'
import type { Executor } from './port.ts'
import { qualified } from './run.ts'
import { causes } from './translate-error.ts'

/**
 * An SQL expression for a write that reports a refusal in its result. In a batch over HTTP, that would come after the commit of the
 * other items, so there this fails the statement.
 *
 * @param problem the refusal's message, or null
 */
export function failBatch(on: Executor, problem: SQL): SQL {
  if (!commitsWithOthers(on)) return sql`null::text`
  return sql`${qualified(on, 'assert_argument')}((${problem}) is null, ${problem})::text`
}

/** Whether one of our functions has raised this error of a batch, and not one of the caller's queries. */
export function isOwnRefusal(error: unknown): boolean {
  return [...causes(error)].some(
    ({ code, where }) => String(code).startsWith('MR') || String(where).includes('.assert_argument('),
  )
}
