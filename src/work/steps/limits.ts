import { isLongerThan } from '../../base/errors/text.ts'
import { MillraceError, tooLarge } from '../../base/errors/millrace-error.ts'
import { jsonTextOf } from '../../base/json/json-text-of.ts'
import { assertJsonText, maxJsonDepth } from '../../base/json/scan.ts'
import { parseData } from '../../base/json/parse-data.ts'
import { assertSuccess } from './assert-success.ts'

/** The limits of a run (R10). `signal_run.sql` has the first two as well, and the functions for fan-outs have `bytes`. */
export const runLimits = {
  steps: 1000,
  bytes: 16 * 1024 * 1024,
  /** These three are for one `callMany`. */
  inputs: 100_000,
  inputBytes: 16 * 1024 * 1024,
  concurrency: 1000,
  resultBytes: 1024 * 1024,
  errorBytes: 8 * 1024,
  logLineBytes: 8 * 1024,
  attemptErrorBytes: 16 * 1024,
  progressBytes: 64 * 1024,
  chunkBytes: 256 * 1024,
  chunks: 100_000,
  outputBytes: 16 * 1024 * 1024,
  nameLength: 256,
  waitMs: 3660 * 86_400_000,
} as const

/**
 * A value as it is saved: JSON text, or null for undefined.
 *
 * @throws INVALID_INPUT, BODY_TOO_LARGE, JSON_TOO_DEEP naming the field
 */
export function savedText(
  value: unknown,
  field: string,
  maxBytes: number = runLimits.resultBytes,
  spared?: 'Error',
): string | null {
  if (value === undefined) return null
  const text = jsonTextOf(value, field, spared)
  if (isLongerThan(text, maxBytes)) throw tooLarge(field, maxBytes)
  // Postgres would reject the whole statement, with the results of other runs
  if (text.length > maxJsonDepth) assertJsonText(text, field)
  return text
}

/** {@link savedText} for what a function has returned, which is often a library's answer that nobody needs. */
export function resultText(result: unknown, field: string): string | null {
  assertSuccess(result, field)
  try {
    // the work is done, and a field such as `error` only reports on it
    return savedText(result, field, runLimits.resultBytes, 'Error')
  } catch (error) {
    const { code, message, details } = error as MillraceError
    throw new MillraceError(code, `${message}. Return nothing, or only the values that you need`, { details })
  }
}

/** The reverse of {@link savedText}. */
export function savedValue(text: string | null): unknown {
  return text === null ? undefined : parseData(text)
}
