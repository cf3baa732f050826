import { lru } from 'tiny-lru'

/** Keywords that can be followed by a parenthesis, but aren't functions. */
const syntax = new Set(
  'all any array cast coalesce exists extract greatest in least nullif numeric row some values varchar'.split(
    ' ',
  ),
)

/** Matches quoted texts, quoted names, and names without a schema that are followed by a parenthesis. */
const parts = /'(?:[^']|'')*'|"(?:[^"]|"")*"|(?<![\w.$])([a-z_][a-z0-9_]*)\(/g

/** `unnest` with several arrays is also syntax: Postgres uses its own function for each of them. */
function isSyntax(name: string, text: string, argumentsAt: number): boolean {
  return syntax.has(name) || (name === 'unnest' && hasSeveralArguments(text, argumentsAt))
}

function hasSeveralArguments(text: string, start: number): boolean {
  for (let at = start, depth = 0; at < text.length && depth >= 0; at++) {
    if ('(['.includes(text[at]!)) depth++
    else if (')]'.includes(text[at]!)) depth--
    else if (text[at] === ',' && depth === 0) return true
  }
  return false
}

/** Far more than there are statements. It only keeps a mistake from filling up the memory. */
const known = lru<string>(5_000)

/**
 * Adds `pg_catalog.` to each function in a statement that has no schema. Otherwise, somebody who can create
 * functions in a schema of the search path could have their own function run with the privileges of this process,
 * because a function with exactly matching argument types takes precedence over Postgres's generic one. We can't
 * set the search path for sessions behind a pooler, over HTTP, or in the caller's transactions.
 */
export function qualifyFunctions(text: string): string {
  let qualified = known.get(text)
  if (qualified === undefined) {
    qualified = text.replace(parts, (part, name: string | undefined, at: number) =>
      name === undefined || isSyntax(name, text, at + part.length) ? part : `pg_catalog.${part}`,
    )
    known.set(text, qualified)
  }
  return qualified
}
