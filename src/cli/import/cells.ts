// What the text of a cell means. No message repeats a cell, which may be a secret.
import type { Schema } from '../../base/api/json-schema.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isUnclearEntry } from '../unclear-lists.ts'

/** Spreadsheets write booleans in their user's language. */
const truths = new Map([
  ...'true t 1 yes y on wahr vrai verdadero vero verdadeiro waar sant prawda'
    .split(' ')
    .map((word) => [word, true] as const),
  ...'false f 0 no n off falsch faux falso onwaar falskt fałsz'
    .split(' ')
    .map((word) => [word, false] as const),
])

/** Undefined: it is no word for true or false. */
export function truthOf(text: string): boolean | undefined {
  return truths.get(text.toLowerCase())
}

/** How database tools write NULL, if not as nothing. */
export function isNullWord(text: string): boolean {
  return /^(null|\\N|\(null\)|\[null\])$/i.test(text)
}

/**
 * The value of a cell for a field with this schema. Null: it is empty.
 *
 * @throws INVALID_INPUT
 */
export function readCell(cell: string, schema: Schema, field: string): unknown {
  const text = cell.trim()
  if (text === '' || isNullWord(text)) return null
  // the server checks the rest
  if (schema.type === 'string') return field === 'description' ? cell : text
  const kinds = new Set((schema.oneOf ?? [schema]).map(({ type }) => type))
  if (kinds.has('boolean')) return readBoolean(text, field)
  if (kinds.has('object')) return readJson(text, field)
  if (kinds.has('array')) return readList(text, field).map((item) => readItem(item, schema.items!, field))
  // pandas writes 2000.0 if the column has an empty cell. But 2.000 may mean two thousand
  return /^-?\d+(?:\.00?)?$/.test(text) ? Number(text) : text
}

function readItem(item: unknown, schema: Schema, field: string): unknown {
  return typeof item === 'string' && schema.type !== 'string' ? readCell(item, schema, field) : item
}

function readBoolean(text: string, field: string): boolean {
  const value = truthOf(text)
  if (value === undefined) throw invalidInput(field, 'must be true or false')
  return value
}

function readJson(text: string, field: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    throw invalidInput(field, 'is not valid JSON')
  }
}

/** `["a","b"]`, Postgres's `{a,"b c"}`, or `a,b`. */
function readList(text: string, field: string): unknown[] {
  if (text.startsWith('[')) return readJson(text, field) as unknown[]
  if (text.startsWith('{')) return readPostgresArray(text, field)
  const items = text.split(',').map((item) => item.trim())
  // otherwise, a list with other separators would become one entry that matches nothing
  if (items.some(isUnclearEntry))
    throw invalidInput(field, 'is unclear: write it as a,b or {a,"b c"} or ["a","b c"]')
  return items
}

/** Source: PostgreSQL's documentation, "Array Input and Output Syntax". */
function readPostgresArray(text: string, field: string): (string | null)[] {
  if (text === '{}') return []
  const element = /^\s*(?:"((?:[^"\\]|\\.)*)"|([^\s"\\{},]+))\s*([,}])/s
  const items: (string | null)[] = []
  let rest = text.slice(1)
  for (let found = element.exec(rest); found !== null; found = element.exec(rest)) {
    const [whole, quoted, plain, after] = found
    items.push(quoted?.replace(/\\(.)/gs, '$1') ?? (plain!.toUpperCase() === 'NULL' ? null : plain!))
    rest = rest.slice(whole.length)
    if (after === ',') continue
    if (rest === '') return items
    break
  }
  throw invalidInput(field, 'is not a valid array of Postgres, such as {a,"b c"}')
}
