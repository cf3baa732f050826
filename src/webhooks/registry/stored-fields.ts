import { sql, type SQL } from 'drizzle-orm'
import { hasNull, type Schema } from '../../base/api/json-schema.ts'
import { webhookChoices, webhookSettings } from '../../base/api/webhook.ts'
import { arrayLiteral } from '../../postgres/db/array-literal.ts'
import type { Executor } from '../../postgres/db/port.ts'

const { stream: _, ...choices } = webhookChoices
const fields: Partial<Record<Column, Schema>> = { ...choices, ...webhookSettings }

/** A field that is stored unchanged in the column with the same name. */
export type StoredField = keyof typeof choices | keyof typeof webhookSettings

/** All of these fields. */
export const storedFields = Object.keys(fields) as StoredField[]

/** A column of the table `webhooks`, by its name in the schema. */
export type Column = keyof Executor['tables']['webhooks']['$inferSelect']

/** Values for columns. Lists of one type go into arrays, and other objects into JSON. */
export type Columns = Partial<Record<Column, unknown>>

/** The name of a column in SQL. */
export function columnOf(on: Executor, column: Column): SQL {
  return sql`${sql.identifier(on.tables.webhooks[column].name)}`
}

/** The type of a column in SQL. */
export function typeOf(on: Executor, name: Column): SQL {
  const column = on.tables.webhooks[name]
  // Drizzle 1 leaves the brackets out of an array's type
  return sql.raw(column.getSQLType() + '[]'.repeat(Reflect.get(column, 'dimensions') ?? 0))
}

/** The value for a column. Null and undefined mean its field's default, unless null is a value of that field. */
export function storedValue(on: Executor, column: Column, given: unknown): SQL {
  const field = fields[column] ?? {}
  const value = given ?? (hasNull(field) ? null : (field.default ?? null))
  return sql`${textOf(column, value)}::text::${typeOf(on, column)}`
}

/** A value as Postgres reads it. */
export function textOf(column: Column, value: unknown): string | null {
  if (value === null) return null
  if (Array.isArray(value) && fields[column]?.items?.oneOf === undefined)
    return arrayLiteral(value.map(String))
  return typeof value === 'object' ? JSON.stringify(value) : String(value)
}
