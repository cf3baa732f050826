/** A place where a value doesn't match its schema. */
export interface Mistake {
  /** A JSON pointer (RFC 6901); '' is the value itself. */
  path: string
  /** The problem, to follow the path: `must be of type string`. */
  problem: string
}

/**
 * The members or items that the schema has evaluated, for `unevaluatedProperties` and `unevaluatedItems`; null: not
 * needed.
 */
export type Seen = Set<string | number> | null

/** How many steps it takes to add to a large set, such as {@link Seen}. */
export const seenSteps = 6

/**
 * How much work the checks may still do. A step takes about 50 ns, so that all of it takes a fraction of a second.
 */
export interface Budget {
  steps: number
}

/**
 * The budget for a number of values that are checked at once. Each value adds some steps, more than ordinary values
 * need, so the time is limited however the schemas branch.
 */
export function budgetFor(values: number): Budget {
  return { steps: 5_000_000 + values * 1_000 }
}

/** Reports work. @throws RangeError if it is too much */
export type Spend = (steps: number) => void

/** A mistake whose path isn't written yet. Most are never shown, because another alternative matches. */
export interface Failure {
  problem: string
  /** The member or item that has the mistake; null: the value itself. */
  within: [name: string | number, Failure] | null
  pathLength: number
}

/** Returns the first mistake in a value; null: none. */
export type Check = (value: unknown, seen: Seen) => Failure | null

export function mistake(problem: string): Failure {
  return { problem, within: null, pathLength: 0 }
}

/** Turns a mistake in a member or an item into a mistake in the object or list. */
export function below(name: string | number, inner: Failure): Failure {
  return { problem: inner.problem, within: [name, inner], pathLength: inner.pathLength + `/${name}`.length }
}

/** Writes the path of a mistake. */
export function withPath({ problem, within }: Failure): Mistake {
  let path = ''
  for (let step = within; step !== null; step = step[1].within) path += `/${escapePointer(step[0])}`
  return { path, problem }
}

const namesOfWide = new WeakMap<object, string[]>()

/** `Object.keys` of an object that never changes. V8 sorts those of a wide object anew for each call. */
export function namesOf(value: object): string[] {
  const names = namesOfWide.get(value) ?? Object.keys(value)
  if (names.length > 100) namesOfWide.set(value, names)
  return names
}

/** Escapes a name for a JSON pointer. */
export function escapePointer(name: string | number): string {
  return String(name).replaceAll('~', '~0').replaceAll('/', '~1')
}

/** Runs all checks in turn, up to the first mistake. */
export function all(checks: readonly Check[]): Check {
  return (value, seen) => {
    for (const check of checks) {
      const found = check(value, seen)
      if (found !== null) return found
    }
    return null
  }
}
