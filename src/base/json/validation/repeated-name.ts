import { endOfString, skipSpace } from '../scan.ts'
import { escapePointer, type Mistake } from './check.ts'

const [quote, colon, comma] = [0x22, 0x3a, 0x2c]
const [openBrace, openBracket, closeBrace, closeBracket] = [0x7b, 0x5b, 0x7d, 0x5d]

/** An object or a list around the current place. */
interface Around {
  /** The names so far; null: it is a list. */
  names: Set<string> | null
  /** The name or the index of the current value. */
  current: string | number
}

/**
 * Finds a name that an object has twice; null: there is none. JSON.parse only keeps the last value, but receivers with
 * another parser can read the first.
 *
 * @param text valid JSON
 */
export function findRepeatedName(text: string): Mistake | null {
  const path: Around[] = []
  let around: Around | undefined
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === quote) {
      const end = endOfString(text, at)
      if (around?.names && text.charCodeAt(skipSpace(text, end)) === colon) {
        around.current = nameIn(text.slice(at, end))
        if (around.names.has(around.current))
          return {
            path: path.map(({ current }) => `/${escapePointer(current)}`).join(''),
            problem: 'occurs twice',
          }
        around.names.add(around.current)
      }
      at = end - 1
    } else if (code === openBrace || code === openBracket) {
      around = { names: code === openBrace ? new Set() : null, current: 0 }
      path.push(around)
    } else if (code === closeBrace || code === closeBracket) {
      path.pop()
      around = path.at(-1)
    } else if (code === comma && around?.names === null) {
      around.current = Number(around.current) + 1
    }
  }
  return null
}

function nameIn(quoted: string): string {
  return quoted.includes('\\') ? (JSON.parse(quoted) as string) : quoted.slice(1, -1)
}
