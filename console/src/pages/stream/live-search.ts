import { client, type StoredEvent } from '../../api.ts'

/**
 * Tests newly published events against a search. Only the server has the rule, so it is asked about each new key that
 * ends with a word of the text.
 */
export function liveSearch(
  stream: string,
  search: string,
  signal: AbortSignal,
): (event: StoredEvent) => Promise<boolean> {
  const known = new Map<string, boolean>()
  return async ({ offset, key, type, tenant }) => {
    if (key === null || !wordsOf(search).includes(wordsOf(key).at(-1) ?? '')) return false
    const kind = JSON.stringify([key, type, tenant])
    if (!known.has(kind)) {
      const { events } = await client.stream(stream).search({ search, before: offset + 1, limit: 1, signal })
      known.set(kind, events[0]?.offset === offset)
    }
    return known.get(kind)!
  }
}

function wordsOf(text: string): string[] {
  return text.toUpperCase().match(/\p{L}+|\d+/gu) ?? ['']
}
