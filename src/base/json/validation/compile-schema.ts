import { invalidInput } from '../../errors/millrace-error.ts'
import { isObject } from '../is-object.ts'
import {
  all,
  budgetFor,
  mistake,
  namesOf,
  seenSteps,
  withPath,
  type Budget,
  type Check,
  type Mistake,
  type Spend,
} from './check.ts'
import { keywords, lastKeywords } from './keywords.ts'

/** A JSON Schema (2020-12). */
export type JsonSchema = boolean | { [keyword: string]: unknown }

/**
 * Returns the first mistake in a value; null: none. @param budget the same one for all values that are checked at
 * once
 */
export interface Validate {
  (value: unknown, budget?: Budget): Mistake | null
  /** How many bytes its patterns take in memory: `a{50000}` is short, but takes 5 MB. */
  readonly patternBytes: number
}

/** The name of the schema itself in errors. */
const root = 'schema'

/**
 * Keywords of this and other drafts that are refused, because they would otherwise be ignored without notice.
 */
const unsupported: Record<string, string> = {
  additionalItems: 'items',
  dependencies: 'dependentRequired or dependentSchemas',
  $dynamicRef: '$ref',
  $recursiveRef: '$ref',
}

/**
 * Returns a function that finds the first mistake in a parsed JSON value. It works without `eval`, and its time
 * grows in proportion to the value. A value that takes too long to check counts as a mistake.
 *
 * @throws INVALID_INPUT for an invalid schema; `details.field` is the path of the mistake, such as
 *   `schema/properties`
 */
export function compileSchema(schema: JsonSchema): Validate {
  const validate = compileWithin(schema, budgetFor(1).steps)
  const budget = budgetFor(1)
  if ([null, 0, '', [], {}].some((value) => validate(value, budget)?.problem === tooMuch))
    throw invalidInput(root, 'refers to itself endlessly')
  return validate
}

/** Like {@link compileSchema}, for a schema that was accepted once. No limit keeps it from loading. */
export function compileStored(schema: JsonSchema): Validate {
  return compileWithin(schema, Number.MAX_SAFE_INTEGER)
}

function compileWithin(schema: JsonSchema, maxSteps: number): Validate {
  const made = new Map<object, Check>()
  const anchors = new Map<unknown, unknown>([['', schema]])
  const references: (() => void)[] = []
  let budget: Budget = { steps: maxSteps }

  function compile(given: unknown, place: string): Check {
    if (given === true) return fine
    if (given === false) return () => notAllowed
    if (!isObject(given)) throw invalidInput(place, 'must be a schema: an object, true or false')
    const known = made.get(given)
    if (known !== undefined) return known
    assertSupported(given, place)
    if (given.$anchor !== undefined) anchors.set(given.$anchor, given)
    const [first, last] = [checksOf(given, place, keywords), checksOf(given, place, lastKeywords)]
    const strict = last.length === 0 ? all(first) : withLast(all(first), all(last), spend)
    const check = counted(given.nullable === true ? orNull(strict) : strict)
    made.set(given, check)
    return check
  }

  function checksOf(schema: Record<string, unknown>, place: string, table: typeof keywords): Check[] {
    const names = Object.keys(table).filter((name) => Object.hasOwn(schema, name))
    return names.map((name) =>
      table[name]!(schema[name], { schema, at: `${place}/${name}`, compile, refer, spend }),
    )
  }

  function spend(steps: number): void {
    budget.steps -= steps
    if (budget.steps < 0) throw new RangeError(tooMuch)
  }

  function counted(check: Check): Check {
    return (value, seen) => {
      spend(1 + sizeOf(value))
      return check(value, seen)
    }
  }

  /** The reference may lead to a schema that comes later, or to one that contains it. */
  function refer(reference: string, place: string): Check {
    let check = fine
    references.push(() => {
      const found = reference.startsWith('#/') ? follow(schema, reference) : anchors.get(reference.slice(1))
      if (found === undefined) throw invalidInput(place, `points to nothing in this schema: ${reference}`)
      check = compile(found, place)
    })
    return (value, seen) => check(value, seen)
  }

  function compileAll(): Check {
    try {
      const check = compile(schema, root)
      // the loop adds to this list
      for (const resolve of references) resolve()
      return check
    } catch (error) {
      throw error instanceof RangeError ? invalidInput(root, 'is too large or too deep') : error
    }
  }

  const check = compileAll()
  const patternBytes = maxSteps - budget.steps
  const run = (value: unknown, given = budgetFor(1)): Mistake | null => {
    budget = given
    try {
      const found = check(value, null)
      return found && withPath(found)
    } catch (error) {
      // our own, or a stack overflow
      if (error instanceof RangeError) return { path: '', problem: tooMuch }
      throw error
    }
  }
  return Object.assign(run, { patternBytes })
}

const tooMuch = 'is too large or too deep to be checked'
const notAllowed = mistake('is not allowed')
const fine: Check = () => null

/** The number of steps that a keyword may take for a value. */
function sizeOf(value: unknown): number {
  if (typeof value === 'string') return value.length >> 4
  if (Array.isArray(value)) return value.length
  return isObject(value) ? namesOf(value).length : 0
}

function assertSupported(schema: object, at: string): void {
  for (const [name, instead] of Object.entries(unsupported))
    if (Object.hasOwn(schema, name)) throw invalidInput(`${at}/${name}`, `is not supported: use ${instead}`)
  if (at !== root && Object.hasOwn(schema, '$id'))
    throw invalidInput(`${at}/$id`, 'is only allowed at the top level')
}

/** `nullable: true` of OpenAPI 3.0. Generators also put it beside `$ref`, `allOf` and an `enum` without null. */
function orNull(check: Check): Check {
  return (value, seen) => (value === null ? null : check(value, seen))
}

/** Runs the ordinary checks first, then those for what is left unevaluated. */
function withLast(first: Check, last: Check, spend: Spend): Check {
  return (value, seen) => {
    const own = new Set<string | number>()
    const found = first(value, own) ?? last(value, own)
    spend(own.size * seenSteps)
    if (found === null && seen !== null) for (const name of own) seen.add(name)
    return found
  }
}

/** The schema that a `#/…` pointer leads to; undefined: none. */
function follow(schema: unknown, pointer: string): unknown {
  let found = schema
  for (const part of pointer.slice(2).split('/')) {
    const name = decodeURIComponent(part).replaceAll('~1', '/').replaceAll('~0', '~')
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, name)) return undefined
    found = (found as Record<string, unknown>)[name]
  }
  return found
}
