import { invalidInput, tooLarge } from '../errors/millrace-error.ts'
import { isLongerThan } from '../errors/text.ts'
import { assertDepth, assertJsonText } from './scan.ts'

/**
 * The size limit for the data of an event or message, since every reader has to hold it in memory. The function
 * `append` enforces it, too.
 */
const maxStoredBytes = 4 * 1024 * 1024

/**
 * Checks the data's text, and returns it as it is stored: without the white space around it.
 *
 * @param isJson the caller has parsed it
 * @throws INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP, BODY_TOO_LARGE naming the field
 */
export function storableJson(text: string, field: string, isJson: boolean = false): string {
  if (isJson) assertDepth(text, field)
  else assertJsonText(text, field)
  assertSize(text, field)
  if (!text.isWellFormed()) throw invalidInput(field, 'contains an unpaired surrogate that is not escaped')
  return text.trim()
}

/** For a text that is known to be JSON. @throws JSON_TOO_DEEP, BODY_TOO_LARGE naming the field */
export function assertJsonLimits(text: string, field: string): void {
  assertDepth(text, field)
  assertSize(text, field)
}

function assertSize(text: string, field: string): void {
  if (isLongerThan(text, maxStoredBytes)) throw tooLarge(field, maxStoredBytes)
}
