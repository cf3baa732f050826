// Text as editors and shells save it: UTF-8, or UTF-16 with a byte-order mark, with any line endings.
import { readFileSync } from 'node:fs'
import { MillraceError } from '../../base/errors/millrace-error.ts'

/** The Encoding Standard's rule: a byte-order mark decides. Windows PowerShell writes UTF-16 with `>`. */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  return first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8'
}

/** The text without its byte-order mark, and with `\n` as line ending. Invalid bytes become U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes).replace(/\r\n?/g, '\n')
}

/** @throws BAD_REQUEST if it has zero bytes among others, as archives, workbooks and other encodings do */
export function assertText(text: string, name: string, advice = ''): void {
  if (!text.includes('\0') || text.replaceAll('\0', '') === '') return
  const problem = 'is not text, or is UTF-16 without a byte-order mark: save it as UTF-8'
  throw new MillraceError('BAD_REQUEST', `${name} ${problem}${advice}`)
}

/**
 * Reads a small file with {@link decodeText}.
 *
 * @throws Node's error if it can't be read; BAD_REQUEST if it is not text
 */
export function readTextFile(path: string): string {
  const text = decodeText(readFileSync(path))
  assertText(text, path)
  return text
}
