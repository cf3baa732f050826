/** The first `length` code units of a text, or one less if that would split a character. */
export function cutText(text: string, length: number): string {
  return text.slice(0, length).replace(/[\ud800-\udbff]$/, '')
}

/** A text of at most this length, which ends with `…` if it was cut. */
export function shortened(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length - 1).toWellFormed()}…` : text
}

/** Replaces the characters that Postgres can't store. */
export function storable(text: string): string {
  return text.toWellFormed().replaceAll('\0', '\u{fffd}')
}

/** Whether a name is `.` or `..`. Every URL parser removes these from a path, however they are encoded. */
export function isDots(name: string): boolean {
  return name === '.' || name === '..'
}

/**
 * Whether a text has more than this many bytes in UTF-8. A UTF-16 unit is one to three bytes, so most texts don't
 * have to be encoded to find out.
 */
export function isLongerThan(text: string, maxBytes: number): boolean {
  if (text.length > maxBytes) return true
  if (text.length * 3 <= maxBytes) return false
  return new TextEncoder().encode(text).byteLength > maxBytes
}

/** The size of a text in UTF-8. Most texts are ASCII, and need no buffer. */
export function byteLengthOf(text: string): number {
  return /^[ -~]*$/.test(text) ? text.length : new TextEncoder().encode(text).length
}

/** `1 message`, `2 messages`. */
export function counted(value: number, noun: string): string {
  return `${value} ${noun}${value === 1 ? '' : 's'}`
}

/** A size, to three digits. */
export function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toLocaleString('en', { maximumSignificantDigits: 3 })} MB`
}

/**
 * The first names of a list, as in `a, b and 3 more`.
 *
 * @param total how many there are, if the list has only the first ones
 */
export function firstNames(names: readonly string[], most: number, total = names.length): string {
  return names.slice(0, most).join(', ') + (total > most ? ` and ${total - most} more` : '')
}
