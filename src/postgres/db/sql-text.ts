import { sql, type AnyColumn, type GetColumnData, type SQL } from 'drizzle-orm'

/** Quotes a name as an identifier, for SQL that Drizzle doesn't generate. */
export function quotedName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}

/** A string constant for scripts, which can't have parameters. It means the same whatever the session's settings are. */
export function quotedText(text: string): string {
  return `E'${text.replaceAll(/['\\]/g, '$&$&')}'`
}

/**
 * Converts a timestamptz to ISO 8601 text in UTC with milliseconds, the same with every driver, DateStyle and
 * TimeZone. Null stays null.
 */
export function isoText(value: SQL): SQL {
  return sql`pg_catalog.to_char(${value} at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`
}

/** Selects a timestamptz column with Drizzle's builder, by way of {@link isoText}. */
export function isoDate<Column extends AnyColumn<{ data: Date }>>(
  column: Column,
): SQL<GetColumnData<Column>> {
  return isoText(sql`${column}`).mapWith(column) as SQL<GetColumnData<Column>>
}

/** Converts a timestamptz to text with its epoch milliseconds and their fraction, for times that may be closer than a millisecond. */
export function epochMsText(value: SQL): SQL {
  return floatText(sql`date_part('epoch'::text, ${value}) * 1000::double precision`)
}

/** Converts a double precision to text with all its digits. A cast rounds if extra_float_digits is below 1. */
export function floatText(value: SQL): SQL {
  return sql`to_char(${value}, '9.9999999999999999EEEE')`
}
