// Reads the endpoints of a file, whichever kind it is.
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { parseJson } from '../../base/json/scan.ts'
import { fromDatabase } from '../files/conversions.ts'
import { readCsv, type CsvRow } from '../files/csv.ts'
import { placeName, readEntries, type Entry } from '../files/entries.ts'
import type { Source } from '../files/source.ts'
import { usageError } from '../usage-error.ts'
import { columnsOf, isField, type Columns } from './columns.ts'
import { readEndpoint, type ForeignEndpoint } from './endpoints.ts'
import type { ImportFlags } from './importer.ts'
import { createJsonRows } from './json-rows.ts'
import { readTableRow, unreadable } from './table-rows.ts'

/** An endpoint, and where it is in its file. */
export interface Line extends Pick<Entry, 'line' | 'skip' | 'end'> {
  endpoint: ForeignEndpoint
}

type Lines = AsyncGenerator<Line, void, undefined>

/** A JSON file has the rows of a table, or the endpoints of a service. */
export async function* jsonLines(source: Source, flags: ImportFlags): Lines {
  const readRow = createJsonRows(flags)
  for await (const entry of readEntries(source)) {
    if (!flags.table && (flags.format ?? flags.ignore) !== undefined)
      throw usageError('--format and --ignore are for your own table: add --table if the file is one')
    const { line, skip, end } = entry
    const value = valueOf(entry)
    const endpoint = flags.table ? readRow(value, entry) : readEndpoint(value, flags.allowNoTenant ?? false)
    yield { line, skip, end, endpoint }
  }
}

function valueOf(entry: Entry): unknown {
  try {
    return parseJson(entry.text, placeName(entry))
  } catch (error) {
    if (!isMillraceError(error) || error.code !== 'INVALID_JSON') throw error
    // the parser quotes the text around an unexpected token, which may be a password
    const message = error.message.replace(
      /: (?:Unexpected token|JSON Parse error|").*/s,
      ': unexpected token',
    )
    const advice = 'If psql has written the file, run the query with `psql -At`: COPY adds backslashes'
    throw new MillraceError(error.code, `${message}. ${advice}`)
  }
}

/** A CSV file has the rows of a table, after one with the names of its columns. */
export async function* csvLines(source: Source, flags: ImportFlags): Lines {
  let head: Head | undefined
  for await (const row of readCsv(source)) {
    if (head === undefined) head = headOf(row, flags)
    else yield { line: row.line, skip: 0, end: row.end, endpoint: readCsvRow(row, head, flags) }
  }
}

interface Head extends Columns {
  /** The places of the columns without a name. */
  unnamed: number[]
}

/** A header has one of our names, or one such as "Webhook URL". A row's status can be `active` or `paused`, too. */
function isHeader(names: readonly string[]): boolean {
  if (names.some((name) => name.includes('://'))) return false
  if (names.some((name) => isField(name) && !/^(?:active|paused)$/i.test(name))) return true
  // a row can have a description such as "Billing endpoint", but its address or secret has a dot, a slash or a digit
  if (names.some((name) => /[./\d]/.test(name))) return false
  return (
    names.filter(Boolean).length > 2 && names.some((name) => /^[a-z _-]*(?:url|uri|endpoint)$/i.test(name))
  )
}

function headOf({ cells, line }: CsvRow, flags: ImportFlags): Head {
  const names = cells.map((cell) => cell?.trim() ?? '')
  // a row of data has secrets, which the message about unknown columns would print
  if (!isHeader(names))
    throw new MillraceError(
      'BAD_REQUEST',
      `line ${line} must be JSON, or name the columns, such as id,url,tenant,secret, with commas, semicolons or tabs between them: remove titles above them. Instead of SQL, HTML or a table that is printed for people, ${fromDatabase}`,
    )
  if (names.length === 2 && !names.every(isField))
    throw new MillraceError(
      'BAD_REQUEST',
      `line ${line} must name the columns id, url and tenant: in psql, turn off \\x`,
    )
  const { fields, read } = columnsOf(names, flags.ignore ?? [], line)
  for (const field of flags.allowNoTenant ? ['id', 'url'] : ['id', 'url', 'tenant']) {
    if (fields.includes(field)) continue
    const advice =
      field === 'tenant'
        ? ', so each endpoint would receive the events of all: add it, or pass --allow-no-tenant'
        : ''
    throw new MillraceError('BAD_REQUEST', `line ${line} has no column "${field}"${advice}`)
  }
  return { fields, read, unnamed: [...names.keys()].filter((at) => names[at] === '') }
}

function readCsvRow(
  { cells, separator }: CsvRow,
  { fields, read, unnamed }: Head,
  flags: ImportFlags,
): ForeignEndpoint {
  if (cells.length === 1 && /^\(\d+ rows?\)$/.test(cells[0]!))
    return unreadable("it is psql's count of rows: export with --csv, which also quotes the cells")
  const named = fields.length - unnamed.length
  const isShifted = cells.slice(fields.length).some(Boolean) || cells.length < named
  if (isShifted || fields.slice(cells.length).some(Boolean))
    return unreadable(
      `it has ${cells.length} cells, but there are ${fields.length} columns: a cell with a separator or a line break needs quotes`,
    )
  const stray = unnamed.find((at) => cells[at])
  if (stray !== undefined) return unreadable(`it has a value in column ${stray + 1}, which has no name`)
  return readTableRow({ ...read(cells), separator }, flags)
}
