/**
 * Returns the one value of this name that all copies of the package in a process share, as in a monorepo. The copies
 * may be of different releases, so a name never changes the shape of its value.
 */
export function sharedByCopies<Value extends object>(name: string, create: () => Value): Value {
  const shared = globalThis as Record<symbol, Value | undefined>
  return (shared[Symbol.for(`millrace.${name}`)] ??= create())
}
