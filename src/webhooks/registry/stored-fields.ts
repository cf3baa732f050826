import { sql, type SQL } from 'drizzle-orm'
import type { Schema } from '../../api/json-schema.ts'
import { webhookChoices, webhookSettings } from '../../api/webhook.ts'
import { arrayLiteral } from '../../db/array-literal.ts'
import type { Executor } from '../../db/port.ts'

const { stream: _, ...choices } = webhookChoices
const fields: Record<StoredField, Schema> = { ...choices, ...webhookSettings }

/** A field that is stored unchanged in the column with the same name. */
export type StoredField = keyof typeof choices | keyof typeof webhookSettings

/** All of these fields. */
export const storedFields = Object.keys(fields) as StoredField[]

/** The column of a field. */
export function columnOf(on: Executor, field: StoredField): SQL {
  return sql`${sql.identifier(on.tables.webhooks[field].name)}`
}

/** The value for a field's column. Null and undefined mean the default. */
export function storedValue(on: Executor, field: StoredField, given: unknown): SQL {
  const column = on.tables.webhooks[field]
  // Drizzle 1 leaves the brackets out of an array's type
  const type = sql.raw(column.getSQLType() + '[]'.repeat(Reflect.get(column, 'dimensions') ?? 0))
  return sql`${textOf(given ?? fields[field].default ?? null)}::text::${type}`
}

function textOf(value: unknown): string | null {
  if (value === null) return null
  if (Array.isArray(value)) return arrayLiteral(value.map(String))
  return typeof value === 'object' ? JSON.stringify(value) : String(value)
}
