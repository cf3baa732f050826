import { sql, SQL, type Query } from 'drizzle-orm'
import { forRawRows } from './adapters/as-drizzle.ts'
import { TextStatement } from './fixed-statement.ts'
import type { Executor } from './port.ts'
import { qualifyFunctions } from './qualify-functions.ts'
import { translateError } from './translate-error.ts'

/** The schema-qualified name of one of our functions, procedures or tables, for a `sql` template. */
export function qualified(on: Executor, name: string): SQL {
  return sql`${sql.identifier(on.schema)}.${sql.identifier(name)}`
}

/** A statement that only calls Postgres's functions or ours, whatever the search path contains. */
class QualifiedStatement extends SQL {
  readonly #statement: SQL
  constructor(statement: SQL) {
    super([])
    this.#statement = statement
  }
  override toQuery(config: Parameters<SQL['toQuery']>[0]): Query {
    const query = this.#statement.toQuery(config)
    return { ...query, sql: qualifyFunctions(query.sql) }
  }
}

/**
 * Runs a raw statement and returns its rows. Drivers return raw values differently (int8 is text with some, a
 * number with others), so use casts in the SQL, or decode them with db/decode.ts.
 *
 * @throws MillraceError, translated from the driver's error
 */
export async function runQuery<Row extends object>(on: Executor, statement: SQL): Promise<Row[]> {
  // a fixed statement has been qualified when its text was built
  const safe = statement instanceof TextStatement ? statement : new QualifiedStatement(statement)
  const result: unknown = await translated(forRawRows(on.drizzle).execute(safe))
  const rows = Array.isArray(result) ? result : (result as { rows?: unknown }).rows
  return (rows ?? []) as Row[]
}

/** Awaits a query of Drizzle's builder, and translates errors to a MillraceError. */
export async function translated<T>(query: PromiseLike<T>): Promise<T> {
  try {
    return await query
  } catch (error) {
    throw translateError(error)
  }
}
