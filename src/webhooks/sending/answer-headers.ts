import { maxAnswerBytes, withoutControls } from './answer-text.ts'

/**
 * The headers of an answer as clean text, up to 16 KiB. One that doesn't fit is left out.
 *
 * @param given names in lower case. The values of a repeated header are joined by commas
 */
export function keptHeaders(given: Iterable<[string, unknown]>): Record<string, string> {
  const kept = new Map<string, string>()
  let bytes = 0
  for (const [name, values] of given) {
    const value = withoutControls([values].flat().join(', '))
    const size = new TextEncoder().encode(`${name}: ${value}\r\n`).length
    // HTTP/2 has the status among its headers
    if (name.startsWith(':') || bytes + size > maxAnswerBytes) continue
    bytes += size
    kept.set(name, kept.has(name) ? `${kept.get(name)}, ${value}` : value)
  }
  return Object.fromEntries(kept)
}
