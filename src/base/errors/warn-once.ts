/** The part of a log that this folder needs. */
export interface Warner {
  warn(facts: object, message: string): void
}

const warned = new WeakMap<Warner, Set<string>>()

export function warnOnce(log: Warner, option: string, text: string): void {
  const texts = warned.get(log) ?? new Set<string>()
  if (!texts.has(text)) log.warn({ option }, text)
  warned.set(log, texts.add(text))
}
