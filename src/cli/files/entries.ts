// Cuts a file into JSON values while it is read: one value, several in a row (NDJSON), or the elements of arrays.
import { isSpace } from '../../base/json/scan.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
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

/**
 * The entries of a source. Only one of them is in memory at a time.
 *
 * @param fromLine entries that begin before it are left out, and may be broken
 * @throws BAD_REQUEST if an entry is too long or not UTF-8; INVALID_JSON if an array is broken; ABORTED
 */
export async function* readEntries({ chunks }: Source, fromLine = 1): AsyncGenerator<Entry, void, undefined> {
  const cutter = new Cutter(fromLine)
  for await (const chunk of chunks) yield* cutter.read(chunk)
  yield* cutter.finish()
}

const [newline, quote, backslash, comma, colon] = Buffer.from('\n"\\,:')
const [openBrace, closeBrace, openBracket, closeBracket] = Buffer.from('{}[]')
/** Files that were joined with `cat` also have one in the middle. */
const byteOrderMark = Buffer.from('\ufeff')

/** An entry whose end hasn't been read yet. */
interface OpenEntry extends Place {
  parts: Uint8Array[]
  bytes: number
  depth: number
  inString: boolean
  escaped: boolean
  /** The last byte outside strings that isn't white space. */
  last?: number
}

/** Takes the next byte. An entry also ends where it can't be JSON, so that a cut-off line doesn't swallow the file. */
function advance(entry: OpenEntry, byte: number): 'goes on' | 'ends' | 'has ended' {
  if (entry.inString) {
    entry.inString = entry.escaped || byte !== quote
    entry.escaped = !entry.escaped && byte === backslash
    return byte === newline ? 'has ended' : 'goes on'
  }
  const { last, depth } = entry
  const begun = last !== undefined
  if (begun && depth === 0 && (byte === newline || byte === comma || byte === closeBracket))
    return 'has ended'
  if (isSpace(byte)) return 'goes on'
  entry.last = byte
  entry.inString = byte === quote
  if (byte === closeBrace || byte === closeBracket) return --entry.depth > 0 ? 'goes on' : 'ends'
  if (byte !== openBrace && byte !== openBracket) return 'goes on'
  entry.depth += 1
  return !begun || last === colon || last === comma || last === openBracket ? 'goes on' : 'has ended'
}

/** The state between the chunks of a file. */
class Cutter {
  readonly #fromLine: number
  #line = 1
  #onLine = 0
  #position = 0
  #ignoredLine = 0
  /** What was read last of the surrounding array. Null: there is none. */
  #array: 'bracket' | 'element' | 'comma' | null = null
  #open: OpenEntry | null = null

  constructor(fromLine: number) {
    this.#fromLine = fromLine
  }

  *read(chunk: Uint8Array): Generator<Entry, void, undefined> {
    let from = 0
    for (let at = 0; at < chunk.length;) {
      const byte = chunk[at]!
      if (this.#open === null) {
        this.#between(byte)
        from = at
      }
      const state = this.#open === null ? 'goes on' : advance(this.#open, byte)
      if (state !== 'has ended') {
        at += 1
        if (byte === newline) [this.#line, this.#onLine] = [this.#line + 1, 0]
      }
      if (state === 'goes on') continue
      this.#keep(chunk.subarray(from, at))
      yield* this.#close(this.#position + at, chunk[chunk[at] === 0x0d ? at + 1 : at] === newline)
    }
    this.#keep(chunk.subarray(from))
    this.#position += chunk.length
  }

  *finish(): Generator<Entry, void, undefined> {
    yield* this.#close(this.#position, true)
    if (this.#array !== null) this.#refuse('the file ends before the "]" of its array')
  }

  #between(byte: number): void {
    if (isSpace(byte) || this.#ignoredLine === this.#line) return
    if (this.#array !== null) return this.#inArray(byte)
    if (byteOrderMark.includes(byte)) return
    if (byte === openBracket) this.#array = 'bracket'
    else if (this.#line < this.#fromLine) this.#ignoredLine = this.#line
    else if (byte === comma) this.#refuse('commas between entries need "[" and "]" around them all')
    else this.#begin()
  }

  #inArray(byte: number): void {
    if (byte === closeBracket) {
      if (this.#array === 'comma') this.#refuse('there is a comma before "]"')
      this.#array = null
    } else if (byte === comma) {
      if (this.#array !== 'element') this.#refuse('there is no entry before a comma')
      this.#array = 'comma'
    } else {
      if (this.#array === 'element') this.#refuse('a comma is missing between two entries')
      this.#array = 'element'
      this.#begin()
    }
  }

  #begin(): void {
    const [line, skip] = [this.#line, this.#onLine++]
    this.#open = { line, skip, parts: [], bytes: 0, depth: 0, inString: false, escaped: false }
  }

  #keep(part: Uint8Array): void {
    const open = this.#open
    if (open === null || open.line < this.#fromLine) return
    open.parts.push(part)
    open.bytes += part.length
    if (open.bytes > maxValueBytes)
      throw new MillraceError(
        'BAD_REQUEST',
        `${placeName(open)} is longer than the limit of ${maxValueBytes} bytes`,
      )
  }

  #close(end: number, endsLine: boolean): Entry[] {
    const open = this.#open
    this.#open = null
    if (open === null || open.line < this.#fromLine) return []
    const { line, skip } = open
    const next = endsLine ? { line: this.#line + 1, skip: 0 } : { line, skip: skip + 1 }
    return [{ line, skip, end, next, text: decodeUtf8(open.parts, placeName(open)) }]
  }

  #refuse(problem: string): void {
    if (this.#line >= this.#fromLine)
      throw new MillraceError('INVALID_JSON', `line ${this.#line} is not valid JSON: ${problem}`)
  }
}
