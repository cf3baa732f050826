import { getTableColumns, getTableName, isTable, type Column, type Table } from 'drizzle-orm'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { AsJson } from '../../base/json/as-json.ts'
import { isObject } from '../../base/json/is-object.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import type { AppStream } from './stream-types.ts'
import { declareStream } from './stream.ts'

/** The options of `app.table`. They repeat what you passed to `watch_table`. */
export interface TableOptions<Name extends string = string, EventName extends string = string> {
  /** The watched columns, by their names in Drizzle. */
  columns: readonly Name[]
  /**
   * For a table that was renamed: the name under which it was first watched, which its events keep. Default: the
   * table's name.
   */
  name?: EventName
  /** The stream that gets the changes. Default: `name`. */
  stream?: string
}

/** A table from `pgTable`. */
export type TypedTable = Table & { $inferSelect: object }

type Published<Value> = Value extends bigint | Uint8Array
  ? string
  : Value extends bigint[]
    ? string[]
    : AsJson<Value>

/** Only a row without `missing` has all its values. */
type Change<Row, Side extends string> =
  | (Record<Side, Row> & { missing?: undefined })
  | (Record<Side, Partial<Row>> & { missing: string[] })

interface Changes<Row> {
  inserted: Change<Row, 'new'>
  updated: Change<Row, 'new'> & { old: Partial<Row> }
  deleted: Change<Row, 'old'>
  backfilled: Change<Row, 'new'>
  truncated: { partition?: string }
}

/** The events of a watched table. Times and values of type `bigint` are strings. */
export type TableEvents<
  Watched extends TypedTable,
  Name extends keyof Watched['$inferSelect'],
  EventName extends string = Watched['_']['name'],
> = {
  [Kind in keyof Changes<unknown> as `${EventName}.${Kind}`]: Changes<{
    [Key in Name]: Published<Watched['$inferSelect'][Key]>
  }>[Kind]
}

const kinds = [
  'inserted',
  'updated',
  'deleted',
  'backfilled',
  'truncated',
] satisfies (keyof Changes<unknown>)[]

/**
 * Declares the stream of a watched table.
 *
 * @throws INVALID_NAME; INVALID_INPUT
 */
export function declareTable(runtime: Runtime, table: Table, options: TableOptions): AppStream {
  if (!isTable(table))
    throw invalidInput('table', 'must be a Drizzle table. With another ORM, use app.stream')
  if (!Array.isArray(options?.columns)) throw invalidInput('columns', 'must list the watched columns')
  if (options.name !== undefined && (typeof options.name !== 'string' || options.name === ''))
    throw invalidInput('name', 'must be the name under which the table was first watched')
  const name = getTableName(table)
  const all = new Map(Object.entries(getTableColumns(table)))
  const columns = options.columns.map((key): [string, Column] => {
    if (!all.has(key))
      throw invalidInput('columns', `has "${key}", but ${name} only has: ${[...all.keys()].join(', ')}`)
    return [key, all.get(key)!]
  })
  const eventName = options.name ?? name
  const types = kinds.map((kind) => `${eventName}.${kind}`)
  return declareStream(
    runtime,
    options.stream ?? eventName,
    {},
    { types, origin: 'table', decode: (data) => decode(columns, data) },
  )
}

function decode(columns: [string, Column][], data: unknown): unknown {
  if (!isObject(data)) return data
  const sides = ['new', 'old'].flatMap((side) =>
    isObject(data[side]) ? [[side, rowOf(columns, data[side])] as const] : [],
  )
  if (sides.length === 0) return data
  const leftOut = Array.isArray(data.missing) ? data.missing.map(String) : []
  // a column that isn't watched is missing too
  const missing = columns
    .filter(([key, column]) => !Object.hasOwn(sides[0]![1], key) || nameIn(leftOut, column) !== undefined)
    .map(([key]) => key)
  return { ...Object.fromEntries(sides), ...(missing.length > 0 && { missing }) }
}

function rowOf(columns: [string, Column][], stored: Record<string, unknown>): object {
  const names = Object.keys(stored)
  return Object.fromEntries(
    columns.flatMap(([key, column]) => {
      const name = nameIn(names, column)
      return name === undefined ? [] : [[key, valueOf(column, stored[name])]]
    }),
  )
}

/** With Drizzle's `casing`, only the database client knows how a name is spelled in SQL. */
function nameIn(names: readonly string[], { name, keyAsName }: Column): string | undefined {
  if (names.includes(name)) return name
  const letters = (text: string): string => text.replaceAll('_', '').toLowerCase()
  return keyAsName ? names.find((other) => letters(other) === letters(name)) : undefined
}

function valueOf(column: Column, value: unknown): unknown {
  if (Array.isArray(value))
    return value.map((item) => valueOf((column as { baseColumn?: Column }).baseColumn ?? column, item))
  if (typeof value !== 'string') return value
  if (column.dataType.startsWith('number')) return Number(value)
  // Drizzle reads a timestamp without a zone as UTC, and `new Date` would take the local one
  if (column.columnType === 'PgTimestamp') return /T[\d:.]+$/.test(value) ? `${value}Z` : value
  if (!/^Pg(Point|Line|Vector|HalfVector)/.test(column.columnType)) return value
  // in Drizzle 1, only drivers can parse these
  const numbers = value.slice(1, -1).split(',').map(Number)
  const [a, b, c] = numbers
  if (column.columnType === 'PgPointObject') return { x: a, y: b }
  return column.columnType === 'PgLineABC' ? { a, b, c } : numbers
}
