/** A statement, cut at its parameters: there is one value between each two pieces. */
export interface Statement {
  pieces: string[]
  values: unknown[]
}

/** Quoted texts, quoted names and comments, whose content means nothing here; then words and punctuation. */
export const tokens =
  /e'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(\$(?:[a-z_]\w*)?\$).*?\1|--[^\n]*|\/\*.*?\*\/|[\w$]+|[(),]/gis

/**
 * Cuts a statement at `$1`, `$2` and so on. Plain values with a cast become text, which Postgres converts. Otherwise,
 * a client that knows the type encodes them its own way: postgres.js would make a JSON string of a JSON text.
 */
export function cutAtParameters(text: string, given: readonly unknown[]): Statement {
  const statement: Statement = { pieces: [], values: [] }
  let start = 0
  let cast = ''
  for (const { 0: token, index } of text.matchAll(tokens)) {
    if (!/^\$\d+$/.test(token)) continue
    statement.pieces.push(cast + text.slice(start, index))
    start = index + token.length
    const value = given[Number(token.slice(1)) - 1] ?? null
    const asText = text.startsWith('::', start) && (value === null || typeof value !== 'object')
    statement.values.push(asText && value !== null ? String(value) : value)
    cast = asText ? textCast : ''
  }
  statement.pieces.push(cast + text.slice(start))
  return statement
}

/** Follows each parameter that is sent as text. */
export const textCast = '::pg_catalog.text'

/** The text of a statement, with `$1`, `$2` and so on. */
export function numbered({ pieces }: Statement): string {
  return pieces.reduce((text, piece, place) => `${text}$${place}${piece}`)
}

/**
 * Makes a statement return each row as one JSON text. Then it doesn't matter how a client names columns, whether it
 * can tell two of one name apart, or which types it can read: Prisma fails on `void`.
 *
 * @returns null if the statement has no rows to return
 */
export function withJsonRows(text: string, shape: 'objects' | 'arrays'): string | null {
  const opened = openMainQuery(text)
  const object = 'pg_catalog.row_to_json(millrace_rows.*)'
  const row =
    shape === 'objects' ? object : `(select pg_catalog.json_agg(value) from pg_catalog.json_each(${object}))`
  return opened && `${opened}\n    ) select ${row}${textCast} as row from millrace_rows`
}

/** Adds a last row with the id of the transaction to what {@link withJsonRows} has made. */
export function withIdRow(text: string): string {
  return `${text} union all select pg_catalog.pg_current_xact_id()${textCast}`
}

/**
 * Starts a common table before the main query of a statement. The caller closes its parenthesis.
 *
 * @returns null if the statement has no rows to return
 */
export function openMainQuery(text: string, name = 'millrace_rows'): string | null {
  const outer = outerTokens(text)
  // common tables that write have to stay at the top level
  const mainAt =
    outer[0]?.word === 'with'
      ? outer.findIndex(({ word }, at) => outer[at - 1]?.word === ')' && word !== ',' && word !== 'as')
      : 0
  const main = outer[mainAt]
  if (main === undefined) return null
  if (!['select', 'values', '('].includes(main.word) && !outer.some(({ word }) => word === 'returning'))
    return null
  return `${mainAt === 0 ? 'with' : `${text.slice(0, main.index)},`} ${name} as materialized (
    ${text.slice(main.index)}`
}

/** The tokens outside of parentheses, and the outermost parentheses. */
function outerTokens(text: string): { word: string; index: number }[] {
  const outer = []
  let depth = 0
  for (const { 0: token, index } of text.matchAll(tokens)) {
    if (token === ')') depth--
    if (depth === 0 && !/^[-/]/.test(token)) outer.push({ word: token.toLowerCase(), index })
    if (token === '(') depth++
  }
  return outer
}
