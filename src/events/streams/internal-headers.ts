/** A schedule gives these to its events, for their readers. */
const forReaders = new Set(['millrace-schedule', 'millrace-due-at'])

/** Returns an event's headers without Millrace's notes to itself, such as `millrace-checked`; null: it has no others. */
export function withoutInternalHeaders(
  headers: Record<string, string> | null,
): Record<string, string> | null {
  if (headers === null) return null
  const names = Object.keys(headers)
  const kept = names.filter((name) => !name.startsWith('millrace-') || forReaders.has(name))
  if (kept.length === names.length) return headers
  return kept.length === 0 ? null : Object.fromEntries(kept.map((name) => [name, headers[name]!]))
}
