import { sql, SQL, type Query } from 'drizzle-orm'
import { uncached } from '../../base/ports/uncached.ts'
import { forRawRows } from './adapters/as-drizzle.ts'
import { TextStatement } from './fixed-statement.ts'
import type { DrizzlePg, Executor } from './port.ts'
import { qualifyFunctions } from './qualify-functions.ts'
import { rethrowWrappedSignal, translateError } from './translate-error.ts'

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

/** Runs a statement that always returns one row, whose only column is JSON as text, and parses that. */
export async function queryJson<Value>(on: Executor, statement: SQL): Promise<Value> {
  const [row] = await runQuery<Record<string, string>>(on, statement)
  return JSON.parse(Object.values(row!)[0]!) as Value
}

type Limit = <T>(query: PromiseLike<T>) => Promise<T>
const limitsBySession = new WeakMap<object, Limit>()

/**
 * Applies a limit to the statements of {@link runQuery} and {@link translated}. All others are the app's. Their text
 * doesn't tell, because they can name our schema too.
 */
export function limitOwnStatements(database: DrizzlePg, limit: Limit): DrizzlePg {
  limitsBySession.set(database._.session, limit)
  const execute = database.execute.bind(database)
  // not in `runQuery`, where a drain's statement also waits for its turn
  return Object.assign(database, {
    execute(...given: Parameters<typeof execute>) {
      const isOurs = given[0] instanceof TextStatement || given[0] instanceof QualifiedStatement
      return isOurs ? limit(execute(...given)) : execute(...given)
    },
  })
}

/** Awaits a query of Drizzle's builder, and translates errors to a MillraceError. */
export async function translated<T>(query: PromiseLike<T>): Promise<T> {
  try {
    // the caller's `tx` may be a client over HTTP
    return await uncached(() => limitsBySession.get(Object(query).session)?.(query) ?? query)
  } catch (error) {
    rethrowWrappedSignal(error)
    throw translateError(error)
  }
}
