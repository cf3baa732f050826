import { SQL, type Query } from 'drizzle-orm'
import type { Executor } from './port.ts'
import { qualifyFunctions } from './qualify-functions.ts'
import { quotedName } from './sql-text.ts'

/** A value of a statement. It is sent as text or a number, and the statement casts it. */
export type Value = string | number | boolean | null

/** A statement whose text is complete, with `$1`, `$2` … for its values. */
export class TextStatement extends SQL {
  readonly #query: Query
  constructor(text: string, values: readonly Value[]) {
    super([])
    this.#query = { sql: text, params: [...values] }
  }
  override toQuery(): Query {
    return this.#query
  }
}

/** Creates the statement with its values, for a database or transaction. */
export type FixedStatement = (on: Executor, values: readonly Value[]) => SQL

/** By text. There are only a few for each schema. */
const names = new Map<string, string>()

/** The name under which a session can keep a fixed statement prepared; undefined for any other text. */
export function nameOfFixed(text: string): string | undefined {
  return names.get(text)
}

/**
 * A statement in which only the schema and the values change. Its text is built once for each schema. If Drizzle
 * built it for every call, that would take 40 to 80 µs, a third of the CPU time of a publish.
 *
 * @param text builds the text; `named('append')` returns the qualified and quoted name of one of our functions
 * @returns a function that creates the statement for {@link runQuery}
 */
export function fixedStatement(text: (named: (name: string) => string) => string): FixedStatement {
  const texts = new Map<string, string>()
  return ({ schema }, values) => {
    let known = texts.get(schema)
    if (known === undefined) {
      known = qualifyFunctions(text((name) => `${quotedName(schema)}.${quotedName(name)}`))
      texts.set(schema, known)
      if (!names.has(known)) names.set(known, `millrace_${names.size + 1}`)
    }
    return new TextStatement(known, values)
  }
}
