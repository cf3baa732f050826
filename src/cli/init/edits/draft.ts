import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { assertText, encodingOf } from '../../../runtime/node/text-file.ts'

/** Text to add at a position. This is the only kind of edit, so nothing that the user wrote can get lost. */
export interface Insertion {
  at: number
  text: string
}

/** The lines of a file that are new, or have a new part. */
export interface Change {
  path: string
  isNew: boolean
  lines: { text: string; isWhole: boolean }[]
}

/** A project's files with changes that aren't written yet. Paths are relative to its folder, with `/`. */
export interface Draft {
  readonly folder: string
  /** What the user has to change: a sentence each, and code on further lines. */
  readonly left: string[]
  /** Whether a file or folder is on the disk. */
  exists(path: string): boolean
  /** With the changes so far. Empty if the file is missing. */
  read(path: string): string
  /** Positions refer to the text before the call. Line endings follow the file. */
  insert(path: string, insertions: readonly Insertion[]): void
  /** Adds lines at the end, after a blank one, or creates the file with these permissions. */
  append(path: string, text: string, mode?: number): void
  changes(): Change[]
  /** @throws CONFLICT if a file has changed since it was read */
  write(): void
}

interface OpenFile {
  bytes: Buffer | undefined
  text: string
  /** As long as the text, with `+` for each new character. */
  marks: string
  mode?: number | undefined
  encode(text: string): Buffer
}

/** A draft without changes. */
export function createDraft(folder: string): Draft {
  const files = new Map<string, OpenFile>()
  const open = (path: string): OpenFile => {
    if (!files.has(path)) files.set(path, openFile(bytesOf(resolve(folder, path)), path))
    return files.get(path)!
  }
  // .gitignore comes first, so that git never sees the keys, even if a later write fails
  const changed = (): [string, OpenFile][] =>
    [...files]
      .filter(([, { marks }]) => marks.includes('+'))
      .toSorted(([a], [b]) => Number(b === '.gitignore') - Number(a === '.gitignore'))
  return {
    folder,
    left: [],
    exists: (path) => existsSync(resolve(folder, path)),
    read: (path) => open(path).text,
    insert: (path, insertions) => insertInto(open(path), insertions),
    append(path, text, mode) {
      const file = Object.assign(open(path), { mode })
      const gap = file.text === '' ? '' : file.text.endsWith('\n') ? '\n' : '\n\n'
      insertInto(file, [{ at: file.text.length, text: gap + text }])
    },
    changes: () => changed().map(([path, file]) => ({ path, isNew: !file.bytes, lines: changedLines(file) })),
    write() {
      for (const [path, { bytes }] of changed())
        if (!isDeepStrictEqual(bytesOf(resolve(folder, path)), bytes))
          throw new MillraceError(
            'CONFLICT',
            `${path} has just changed, so nothing was written: run init again`,
          )
      for (const [path, { text, encode, mode }] of changed()) {
        mkdirSync(dirname(resolve(folder, path)), { recursive: true })
        writeFileSync(resolve(folder, path), encode(text), { mode })
      }
    },
  }
}

/** The text with the insertions. Those at one position keep their order. */
export function inserted(before: string, insertions: readonly Insertion[]): string {
  return insertions
    .toSorted((a, b) => a.at - b.at)
    .reduceRight((all, { at, text }) => all.slice(0, at) + text + all.slice(at), before)
}

/** The indentation of the line with this position. */
export function indentAt(text: string, at: number): string {
  return /^[ \t]*/.exec(text.slice(text.lastIndexOf('\n', at) + 1))![0]
}

function insertInto(file: OpenFile, given: readonly Insertion[]): void {
  const ending = file.text.includes('\r\n') ? '\r\n' : '\n'
  const insertions = given.map(({ at, text }) => ({ at, text: text.replaceAll('\n', ending) }))
  const marks = insertions.map(({ at, text }) => ({ at, text: '+'.repeat(text.length) }))
  file.text = inserted(file.text, insertions)
  file.marks = inserted(file.marks, marks)
}

function bytesOf(path: string): Buffer | undefined {
  return existsSync(path) && statSync(path).isFile() ? readFileSync(path) : undefined
}

/** Decodes so that encoding gives the same bytes again. Latin-1 does that for any bytes. */
function openFile(bytes: Buffer | undefined, path: string): OpenFile {
  const given = bytes ?? Buffer.of()
  const encoding = encodingOf(given)
  const inUnicode = (text: string): Buffer =>
    encoding === 'utf-16be' ? Buffer.from(text, 'utf16le').swap16() : Buffer.from(text, encoding)
  const decoded = new TextDecoder(encoding).decode(given)
  assertText(decoded.slice(0, 2), path)
  const mark = ['', '\uFEFF'].find((one) => inUnicode(one + decoded).equals(given))
  const text = mark === undefined ? given.toString('latin1') : decoded
  const encode = (all: string): Buffer =>
    mark === undefined ? Buffer.from(all, 'latin1') : inUnicode(mark + all)
  return { bytes, text, marks: ' '.repeat(text.length), encode }
}

function changedLines({ text: all, marks }: OpenFile): Change['lines'] {
  return Array.from(all.matchAll(/.+/g)).flatMap(({ 0: text, index }) => {
    const added = text.replace(/./g, (char, at: number) => (marks[index + at] === '+' ? char : ''))
    return /[^\s,]/.test(added) ? [{ text, isWhole: added.trim() === text.trim() }] : []
  })
}
