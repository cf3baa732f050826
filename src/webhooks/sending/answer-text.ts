import { joinBytes } from '../../base/json/join-bytes.ts'
import { decodeAnswer } from './decode-answer.ts'

/** How much of an answer's body is read and kept: enough for the message of an error page. */
export const maxAnswerBytes = 16 * 1024

/**
 * All control characters except line feed and tab. Postgres cannot store NUL, and characters that change the writing
 * direction can make a log line read as another one.
 */
// oxlint-disable-next-line no-control-regex -- it removes them
const controlCharacters = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\p{Bidi_Control}]/gu

/** Collects the start of an answer's body. */
export interface AnswerCollector {
  /** Takes a piece; false once it has enough. */
  add(chunk: Uint8Array): boolean
  /** What was collected, as clean text of at most 16 KiB: invalid bytes are replaced, control characters are removed. */
  text(contentType?: string): string
}

export function collectAnswer(): AnswerCollector {
  const parts: Uint8Array[] = []
  let length = 0
  return {
    add(chunk) {
      const part = chunk.subarray(0, maxAnswerBytes - length)
      parts.push(part)
      length += part.length
      return length < maxAnswerBytes
    },
    text: (contentType = '') => (length === 0 ? '' : cleanText(joinBytes(parts, length), contentType)),
  }
}

/** As {@link collectAnswer}, from a stream, which it stops reading once it has enough. */
export async function readAnswerText(
  chunks: AsyncIterable<Uint8Array>,
  contentType: string,
): Promise<string> {
  const answer = collectAnswer()
  for await (const chunk of chunks) if (!answer.add(chunk)) break
  return answer.text(contentType)
}

export function withoutControls(text: string): string {
  return text.replace(controlCharacters, '')
}

/** Clean text of at most 16 KiB in UTF-8. */
function cleanText(bytes: Uint8Array, contentType: string): string {
  const text = withoutControls(decodeAnswer(bytes, contentType, bytes.length === maxAnswerBytes))
  // in UTF-8, a character can be longer than the bytes it was read from
  const clean = new TextEncoder().encode(text)
  return clean.length <= maxAnswerBytes ? text : decodeAnswer(clean.subarray(0, maxAnswerBytes), '', true)
}

/** What the log shows of a body: its text, or a note where it came compressed although we asked for `identity`. */
export function loggedBody(contentEncoding: string | null, text: () => string): string {
  if (contentEncoding === null || contentEncoding.toLowerCase() === 'identity') return text()
  return `(an answer with content-encoding ${cleanLine(contentEncoding).slice(0, 40)}, not decoded)`
}

/** The fields of an answer in JSON. None if it is something else, or was longer than the part that we read. */
export function answerFields(body: string): Record<string, unknown> {
  try {
    return Object(JSON.parse(body)) as Record<string, unknown>
  } catch {
    return {}
  }
}

/** One line of clean text, at most 300 characters, for messages of errors. */
export function cleanLine(text: string): string {
  return text
    .replace(/[\s\p{Cc}\p{Bidi_Control}]+/gu, ' ')
    .trim()
    .slice(0, 300)
}
