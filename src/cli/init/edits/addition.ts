/** A new value in a configuration file. */
export interface Addition {
  path: readonly string[]
  value: unknown
  /** The path names a list, and the value becomes its last item. */
  isItem?: boolean
}

/** The value inside objects with these keys, and inside a list if it is an item. */
export function nested(keys: readonly string[], { value, isItem }: Addition): unknown {
  return keys.reduceRight((inner, key) => ({ [key]: inner }), isItem ? [value] : value)
}
