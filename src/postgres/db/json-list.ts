/** Separates JSON texts. It can't be part of one, because JSON escapes control characters. */
const separator = '\u001E'
/** The arguments for splitting in Postgres. An empty part becomes null. */
const splitArguments = `E'\\x1E', ''`

/**
 * Joins JSON texts into one text parameter for {@link splitJsonList}. In an array literal, every quote would have
 * to be escaped, which takes a quarter of the CPU time of publishing a thousand events.
 *
 * It also takes labels and numbers, which have no control characters either. Use it for those if some can be null:
 * with array_nulls off, NULL in an array literal is a text.
 */
export function jsonList(texts: readonly (string | null)[]): string {
  // concatenated piece by piece, it is only copied once, when it is sent
  let list = texts[0] ?? ''
  for (let index = 1; index < texts.length; index++) list += separator + (texts[index] ?? '')
  return list
}

/**
 * The SQL expression that converts the parameter to a `text[]`. A list with a single null becomes an empty array.
 */
export function splitJsonList(parameter: string): string {
  return `string_to_array(${parameter}::text, ${splitArguments})`
}
