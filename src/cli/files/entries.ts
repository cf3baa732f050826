// Cuts a file into JSON values while it is read: one value, several in a row (NDJSON), or the elements of arrays.
import type { JSONScanner } from 'jsonc-parser'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { withJq } from './conversions.ts'
import { decodeUtf8, maxValueBytes, type Source } from './source.ts'

/** Where an entry begins. */
export interface Place {
  /** From 1. */
  line: number
  /** How many entries begin before it on that line. */
  skip: number
}

/** A value of a file, byte for byte. It may be invalid JSON. */
export interface Entry extends Place {
  text: string
  /** The position in the file after it, in bytes. */
  end: number
  /** From where to read the entries after it. */
  next: Place
}

/** `line 7`, or `line 1, entry 3` on a line with several. */
export function placeName({ line, skip }: Place): string {
  return skip === 0 ? `line ${line}` : `line ${line}, entry ${skip + 1}`
}

/** White space, and the bytes of a byte-order mark: files that were joined with `cat` have one in the middle. */
const blank = ' \t\r\n\xef\xbb\xbf'

/** The parts of an array that can't follow each other. */
const misplaced: Record<string, string> = {
  'outside ,': 'commas between entries need "[" and "]" around them all',
  '[ ,': 'there is no entry before a comma',
  ', ,': 'there is no entry before a comma',
  ', ]': 'there is a comma before "]"',
  'entry entry': 'a comma is missing between two entries',
}

/**
 * The entries of a source. Only one of them is in memory at a time.
 *
 * @param fromLine entries that begin before it are left out, and may be broken
 * @throws BAD_REQUEST if an entry is too long or not UTF-8; INVALID_JSON if an array is broken; ABORTED
 */
export async function* readEntries({ chunks }: Source, fromLine = 1): AsyncGenerator<Entry, void, undefined> {
  const { createScanner } = await import('jsonc-parser')
  // the text is in Latin-1, so that positions count bytes
  let [text, position, wantedBytes] = ['', 0, 0]
  let [line, skip, ignoredLine, last] = [1, 0, 0, 'outside']
  function refuse(problem: string | undefined): void {
    if (problem !== undefined && line >= fromLine)
      throw new MillraceError('INVALID_JSON', `line ${line} is not valid JSON: ${problem}`)
  }
  function* take(start: number, end: number): Generator<Entry, void, undefined> {
    const [place, written] = [{ line, skip: skip++ }, text.slice(start, end)]
    if (written.includes('\n')) [line, skip] = [line + written.split('\n').length - 1, 0]
    if (place.line < fromLine) return
    const endsLine = /^\r?\n/.test(text.slice(end, end + 2))
    const next = endsLine ? { line: line + 1, skip: 0 } : { line: place.line, skip: place.skip + 1 }
    const decoded = decodeUtf8([Buffer.from(written, 'latin1')], placeName(place))
    yield { line: place.line, skip: place.skip, end: position + end, next, text: decoded }
  }
  function* cut(isLast: boolean): Generator<Entry, void, undefined> {
    const scanner = createScanner(text)
    let at = 0
    for (let end = 1; at < text.length; at = end++) {
      const [first, isOutside] = [text[at]!, last === 'outside']
      if (first === '\n') [line, skip] = [line + 1, 0]
      if (blank.includes(first)) continue
      if (isOutside && first !== '[' && line < fromLine) ignoredLine = line
      if (ignoredLine === line) continue
      const part = (isOutside ? '[,' : '],').includes(first) ? first : 'entry'
      refuse(misplaced[`${last} ${part}`])
      if (part === 'entry') {
        end = endOfEntry(scanner, text, at)
        if (end - at > maxValueBytes) throw tooLong({ line, skip })
        if (end + 1 >= text.length && text[end] !== '\n' && !isLast) break
        yield* take(at, end)
      }
      last = part === ']' || (isOutside && part === 'entry') ? 'outside' : part
    }
    ;[text, position] = [text.slice(at), position + at]
    // an unfinished entry is scanned again from its start, so wait until it has doubled
    wantedBytes = Math.min(2 * text.length, maxValueBytes)
  }
  for await (const chunk of chunks) {
    text += Buffer.from(chunk).toString('latin1')
    if (text.length > wantedBytes) yield* cut(false)
  }
  yield* cut(true)
  if (last !== 'outside') refuse('the file ends before the "]" of its array')
}

/** An entry also ends where it can't be JSON, so that a cut-off line doesn't swallow the file. */
function endOfEntry(scanner: JSONScanner, text: string, start: number): number {
  let [depth, last] = [0, ':']
  scanner.setPosition(start)
  do {
    scanner.scan()
    const [at, end] = [scanner.getTokenOffset(), scanner.getPosition()]
    const first = text[at]
    // the scanner knows comments, which JSON doesn't have
    if (first === '/') return at + 1
    if (first === undefined || (scanner.getTokenError() && /[\r\n]/.test(text.charAt(end)))) return end
    if (first === '{' || first === '[') {
      if (!':,['.includes(last)) return at
      depth += 1
    } else if (first === '}' || first === ']') depth -= 1
    if (first > ' ') last = first
  } while (depth > 0)
  return scanner.getPosition()
}

function tooLong(place: Place): MillraceError {
  const advice = `. If it is an API's response${withJq('.data[]')}`
  return new MillraceError(
    'BAD_REQUEST',
    `${placeName(place)} is longer than the limit of ${maxValueBytes} bytes${advice}`,
  )
}
