import { escapeText } from '../../base/errors/escape-text.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'

/** Rewrites an error or a log line so that the database can store it. Never apply it to users' data. */
export interface Escape {
  text(text: string): string
  /** For JSON text: the strings in it get the escapes of `text`. */
  json(json: string): string
}

const unchanged: Escape = { text: (text) => text, json: (json) => json }

function escapeOf(characters: RegExp): Escape {
  return {
    text: (text) => escapeText(text, characters),
    json: (json) => json.replace(characters, (character) => `\\${escapeText(character)}`),
  }
}

/** Whether a statement has failed because the database's encoding lacks one of its characters. */
export function isUntranslatable(error: unknown): boolean {
  return isMillraceError(error) && error.details.sqlState === '22P05'
}

/**
 * Runs a statement that stores texts which nobody could correct, such as errors. If the database's encoding lacks a character,
 * it repeats the statement with escapes: first for the characters beyond Latin-1, and then for all but ASCII.
 *
 * @throws INVALID_INPUT if the character is in another value, or a transaction has failed with the first try
 */
export function withEscapes<Result>(write: (escape: Escape) => Promise<Result>): Promise<Result> {
  return write(unchanged).catch(async (refusal: unknown) => {
    if (!isUntranslatable(refusal)) throw refusal
    for (const characters of [/[^\0-\xff]/gu, /[^\0-\x7f]/gu]) {
      try {
        return await write(escapeOf(characters))
      } catch (error) {
        if (isMillraceError(error) && error.details.sqlState === '25P02') break
        if (!isUntranslatable(error)) throw error
      }
    }
    throw refusal
  })
}
