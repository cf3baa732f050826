// Values are written with a cast, because some clients declare every string to be a text, and others encode it again.
import { sql } from 'drizzle-orm'
import { customType } from 'drizzle-orm/pg-core'

/**
 * A `json` column (not `jsonb`) that is written as text. `json` keeps the text as it was sent, while `jsonb`
 * reorders keys, drops duplicates and refuses `\u0000`. To read it, cast it to text.
 */
export const verbatimJson = customType<{ data: string; driverData: string }>({
  dataType: () => 'json',
  toDriver: (value) => sql`${value}::text::json`,
})

/** A timestamp with time zone. Only the database's clock decides what is due or expired. */
export const timestamptz = customType<{ data: Date; driverData: string }>({
  dataType: () => 'timestamp with time zone',
  fromDriver: (value) => new Date(value),
  toDriver: (value) => sql`${value.toISOString()}::text::timestamptz`,
})

/** A time that is required. By default, it is the moment at which its row is written. */
export function writtenAt<Name extends string>(name: Name) {
  return timestamptz(name)
    .notNull()
    .default(sql`clock_timestamp()`)
}

/** The id of a transaction. */
export const xid8 = customType<{ data: string }>({ dataType: () => 'xid8' })
