// Reads the rows of a CSV file while it arrives, as RFC 4180, Postgres and spreadsheets write them.
import type { CsvError } from 'csv-parse'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { maxValueBytes, peek, type Source } from './source.ts'

/** A row that has something in it. */
export interface CsvRow {
  /** Where it begins, from 1. */
  line: number
  /** Null: empty and without quotes, as Postgres writes NULL. Bytes that aren't UTF-8 become U+FFFD. */
  cells: (string | null)[]
  separator: string
  /** About the position in the file after it, in bytes. */
  end: number
}

/** The header, after Excel's line `sep=;` if there is one. */
const firstLines = /^\s*(?:"?sep=(.).*\s+)?(.*)([\r\n])?/i

/**
 * The rows of a source. The header decides whether commas, semicolons or tabs separate the cells. In CSV, spaces belong
 * to their cell, so they are only dropped if the header has them too, as in `id, url, tenant`.
 *
 * @throws BAD_REQUEST if its quotes are broken, or a row is too long; ABORTED
 */
export async function* readCsv(source: Source): AsyncGenerator<CsvRow, void, undefined> {
  const [start, { chunks }] = await peek(source, (bytes) => Boolean(firstLines.exec(String(bytes))![3]))
  const [, named, line = ''] = firstLines.exec(String(start))!
  // a name in quotes can have separators and spaces of its own
  const header = line.replace(/(?<=^|[,;\s])(?:"[^"]*"?)+/g, '""')
  const separator =
    named ?? [',', ';', '\t'].toSorted((a, b) => header.split(b).length - header.split(a).length)[0]!
  const trim =
    separator !== '\t' &&
    header
      .trim()
      .split(separator)
      .some((name) => /^ | $/.test(name))
  const read = await createRowReader(separator, trim)
  const decoder = new TextDecoder()
  let end = 0
  for await (const chunk of chunks) {
    const text = decoder.decode(chunk, { stream: true })
    const isFirst = end === 0
    end += chunk.length
    yield* read(isFirst && named ? text.replace(/\S.*/, '') : text, end, false)
  }
  yield* read(decoder.decode(), end, true)
}

/** Takes the next part of the file, and gives the rows that it completes, also those before a broken one. */
type RowReader = (text: string, end: number, isLast: boolean) => AsyncGenerator<CsvRow, void, undefined>

async function createRowReader(separator: string, trim: boolean): Promise<RowReader> {
  const { Parser } = await import('csv-parse')
  const rows: { record: string[]; raw: string; line: number }[] = []
  // the parser's own count takes \r\n inside a cell for two lines
  let linesOfRows = 0
  const nextLine = (): number => 1 + linesOfRows + parser.info.empty_lines
  const parser: InstanceType<typeof Parser> = new Parser({
    delimiter: separator,
    record_delimiter: ['\r\n', '\n', '\r'],
    relax_column_count: true,
    relax_quotes: true,
    skip_empty_lines: true,
    trim,
    raw: true,
    // a stream drops the rows that it still holds when it fails
    on_record(row: unknown) {
      const { record, raw } = row as { record: string[]; raw: string }
      rows.push({ record, raw, line: nextLine() })
      linesOfRows += record.join().split('\n').length
      return null
    },
  }).on('error', () => {})
  let unfinished = 0
  return async function* (text, end, isLast) {
    const before = nextLine()
    const error = await new Promise((done) =>
      isLast ? parser.end(text, (failure?: Error) => done(failure)) : parser.write(text, done),
    )
    for (const { record, raw, line } of rows.splice(0)) {
      const cells = cellsOf(record, raw, line, trim)
      if (cells.some((cell) => cell?.trim())) yield { line, cells, separator, end }
    }
    // these options leave no other errors
    if (error)
      throw broken(
        nextLine(),
        (error as CsvError).code === 'CSV_QUOTE_NOT_CLOSED' ? 'has a quote that is never closed' : afterQuote,
      )
    unfinished = nextLine() > before ? 0 : unfinished + text.length
    if (unfinished > maxValueBytes) throw broken(before, tooLong)
  }
}

/** Only the text of a row tells `""` from NULL. And `relax_quotes`, which allows `5" disk`, would also let `"a\"b"` pass. */
function cellsOf(record: string[], raw: string, line: number, trim: boolean): (string | null)[] {
  // it begins with the empty lines before the row
  let at = raw.search(/[^\r\n]/)
  function skipPadding(next = ''): void {
    // of a space with several bytes, the parser only keeps the first, which reads as U+FFFD
    const padding = next.startsWith('\uFFFD') ? /\s/ : /[\s\uFFFD]/
    if (trim) while (padding.test(raw.charAt(at))) at++
  }
  return record.map((cell) => {
    skipPadding(cell)
    const written = raw[at] === '"' ? `"${cell.replaceAll('"', '""')}"` : cell
    if (!raw.startsWith(written, at)) throw broken(line, afterQuote)
    at += written.length
    skipPadding()
    at++
    return written === '' ? null : cell
  })
}

const afterQuote = 'has text after a closing quote: write a quote inside a cell as ""'
const tooLong = `is longer than the limit of ${maxValueBytes} bytes, or a quote is not closed`

function broken(line: number, problem: string): MillraceError {
  return new MillraceError('BAD_REQUEST', `line ${line} ${problem}`)
}
