import { cutText } from '../base/errors/text.ts'

/** C0 and C1 controls and DEL, which terminals obey; what reverses, breaks or hides in a line; halves of characters. */
const unprintable = /[\p{Cc}\u061c\u200b\u200e\u200f\u2028-\u202e\u2060\u2066-\u2069\ufeff\p{Cs}]/gu

/**
 * Makes text from elsewhere safe to show on a terminal: characters that would be invisible are escaped as in JSON.
 */
export function printable(text: string): string {
  return text.replace(
    unprintable,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/**
 * Puts valid JSON on one line, and leaves other text as it is. In JSON, raw line breaks only occur between tokens.
 */
export function jsonLine(text: string): string {
  return text.replace(/[\r\n\t]+ */g, ' ')
}

/** A result for `--json`, on one line. Its `data` is written from its `dataText`, because parsing changes long numbers. */
export function printableJson(result: object): string {
  const { data, ...rest } = result as { data?: unknown; dataText?: unknown }
  if (data === undefined || typeof rest.dataText !== 'string') return printable(JSON.stringify(result))
  return printable(`${JSON.stringify(rest).slice(0, -1)},"data":${jsonLine(rest.dataText)}}`)
}

/** The beginning of an error, on one line, so that the table's next column stays in view. `--json` prints all of it. */
export function shortError(text: string | null): string | null {
  const line = text?.replace(/\s+/g, ' ') ?? null
  return line !== null && line.length > 60 ? `${cutText(line, 59)}…` : line
}

/** Indents valid JSON; the tokens themselves don't change. */
export function indentJson(text: string): string {
  let depth = 0
  const broken = (): string => `\n${'  '.repeat(depth)}`
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[ \t\r\n]+/g, (token): string => {
    if (token[0] === '"') return token
    if (token === '{' || token === '[') {
      depth += 1
      return token + broken()
    }
    if (token === '}' || token === ']') {
      depth -= 1
      return broken() + token
    }
    if (token === ',') return token + broken()
    if (token === ':') return ': '
    return token.replace(/\s+/g, '')
  })
}

/** The time of day in UTC, with milliseconds. */
export function timeOfDay(date: Date): string {
  return date.toISOString().slice(11, 23)
}
