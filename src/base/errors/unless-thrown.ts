/** What `get` returns; undefined if it throws, as a getter or a proxy can at any access. */
export function unlessThrown<Value>(get: () => Value): Value | undefined {
  try {
    return get()
  } catch {
    return undefined
  }
}
