import { invalidInput } from '../../errors/millrace-error.ts'
import { canonicalJson } from '../canonical-json.ts'
import { isObject } from '../is-object.ts'
import {
  all,
  below,
  mistake,
  namesOf,
  seenSteps,
  type Check,
  type Failure,
  type Seen,
  type Spend,
} from './check.ts'
import { formatCheck, formatProblem } from './formats.ts'
import { createPattern, type Pattern } from './pattern.ts'

/** What is needed to turn a keyword into a check. */
export interface Place {
  /** The schema that contains the keyword. */
  schema: Record<string, unknown>
  /** The keyword's path, for errors. */
  at: string
  /** Creates the check for a schema within the keyword. */
  compile(schema: unknown, at: string): Check
  /** The check of the schema that `$ref` names. */
  refer(ref: string, at: string): Check
  /** For work beyond looking at a value once. */
  spend: Spend
}

type Keyword = (given: unknown, place: Place) => Check

const number = (given: unknown): given is number => typeof given === 'number'
const positive = (given: unknown): given is number => number(given) && given > 0
const size = (given: unknown): given is number => Number.isInteger(given) && (given as number) >= 0
const isText = (given: unknown): given is string => typeof given === 'string'
const texts = (given: unknown): given is string[] => Array.isArray(given) && given.every(isText)

function assertForm<Form>(
  given: unknown,
  is: (given: unknown) => given is Form,
  { at }: Place,
  what: string,
): asserts given is Form {
  if (!is(given)) throw invalidInput(at, `must be ${what}`)
}

/** A limit for numbers. */
function limit(fits: (value: number, limit: number) => boolean, words: string): Keyword {
  return (given, place) => {
    assertForm(given, number, place, 'a number')
    return (value) => (!number(value) || fits(value, given) ? null : mistake(`must be ${words} ${given}`))
  }
}

/** 19.99 is a multiple of 0.01, but not in binary. */
const isMultiple = limit((value, step) => {
  const times = value / step
  return Math.abs(times - Math.round(times)) <= Math.abs(times) * 1e-14
}, 'a multiple of')

/** A limit for the size of texts, lists or objects. */
function sizeLimit(sizeOf: (value: unknown, spend: Spend) => number, most: boolean, noun: string): Keyword {
  return (given, place) => {
    assertForm(given, size, place, 'a whole number')
    const words = `must have at ${most ? 'most' : 'least'} ${given} ${noun}`
    return (value) => {
      const size = sizeOf(value, place.spend)
      return most ? (size > given ? mistake(words) : null) : size < given ? mistake(words) : null
    }
  }
}

// NaN, for values that the keyword doesn't apply to, is neither too large nor too small
const lengthOf = (value: unknown, spend: Spend): number => {
  if (!isText(value)) return Number.NaN
  spend(value.length >> 4)
  let length = 0
  for (let index = 0; index < value.length; length++) index += value.codePointAt(index)! > 0xffff ? 2 : 1
  return length
}
const itemsOf = (value: unknown): number => (Array.isArray(value) ? value.length : Number.NaN)
const membersOf = (value: unknown): number => (isObject(value) ? namesOf(value).length : Number.NaN)

/** Checks the members of objects with the check that `checkOf` returns. */
function overMembers(checkOf: (name: string, seen: Seen) => Check | null | undefined): Check {
  return (value, seen) => {
    if (!isObject(value)) return null
    for (const name of namesOf(value)) {
      const found = checkOf(name, seen)?.(value[name], null)
      if (found) return below(name, found)
      if (found === null) seen?.add(name)
    }
    return null
  }
}

/** Checks the items of lists. */
function overItems(checkOf: (index: number, seen: Seen) => Check | null | undefined): Check {
  return (value, seen) => {
    if (!Array.isArray(value)) return null
    for (let index = 0; index < value.length; index++) {
      const found = checkOf(index, seen)?.(value[index], null)
      if (found) return below(index, found)
      if (found === null) seen?.add(index)
    }
    return null
  }
}

/** One of a keyword's many checks. It costs steps even if it has nothing to do. */
function charged(check: Check, { spend }: Place, steps = 1): Check {
  return (value, seen) => {
    spend(steps)
    return check(value, seen)
  }
}

/** Runs a check for objects that have a member. */
function ifPresent(name: string, check: Check, place: Place): Check {
  return charged(
    (value, seen) => (isObject(value) && Object.hasOwn(value, name) ? check(value, seen) : null),
    place,
  )
}

function listOf(given: unknown, place: Place): Check[] {
  if (!Array.isArray(given) || given.length === 0) throw invalidInput(place.at, 'must be a list of schemas')
  return given.map((schema, index) => charged(place.compile(schema, `${place.at}/${index}`), place))
}

function mapOf(given: unknown, place: Place): Map<string, Check> {
  assertForm(given, isObject, place, 'an object of schemas')
  return new Map(
    Object.entries(given).map(([name, schema]) => [name, place.compile(schema, `${place.at}/${name}`)]),
  )
}

function patternOf(given: unknown, place: Place): Pattern {
  assertForm(given, isText, place, 'a regular expression')
  try {
    return createPattern(given, place.spend)
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    // the message begins with the whole pattern
    throw invalidInput(
      place.at,
      `must be a JavaScript regular expression: ${error.message.split(': ').at(-1)}`,
    )
  }
}

/** Tries a schema, and keeps what it has evaluated only if the value matches. */
function attempt(check: Check, value: unknown, seen: Seen, { spend }: Place): Failure | null {
  const own: Seen = seen && new Set()
  const found = check(value, own)
  if (own !== null) spend(2 + own.size * seenSteps)
  if (found === null && own !== null) for (const name of own) seen?.add(name)
  return found
}

/** A text that is the same for equal values. Unlike {@link canonicalJson}, it stops when the budget runs out. */
function textOf(value: unknown, spend: Spend): string {
  let text: string
  if (Array.isArray(value)) text = `[${value.map((item) => textOf(item, spend)).join()}]`
  else if (isObject(value)) {
    const names = namesOf(value)
    spend(3 + names.length * Math.log2(1 + names.length))
    const members = names.toSorted().map((name) => `${textOf(name, spend)}:${textOf(value[name], spend)}`)
    text = `{${members.join()}}`
  } else text = JSON.stringify(value ?? null)
  spend(2 + text.length / 16)
  return text
}

function oneOfValues(choices: unknown[], { spend }: Place): Check {
  const [plain, structured] = [new Set(choices), new Set<string>()]
  for (const choice of choices) if (typeof choice === 'object') structured.add(textOf(choice, () => {}))
  const words =
    choices.length === 1
      ? canonicalJson(choices[0])
      : `one of ${choices.map((choice) => canonicalJson(choice)).join(', ')}`
  const failure = mistake(`must be ${words.length > 200 ? 'one of the values that are allowed' : words}`)
  return (value) =>
    plain.has(value) ||
    (typeof value === 'object' && structured.size > 0 && structured.has(textOf(value, spend)))
      ? null
      : failure
}

const typeNames = new Set(['string', 'number', 'integer', 'boolean', 'object', 'array', 'null'])

function typeOf(value: unknown): string {
  return value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value
}

/** Definitions are only used by references, but must be valid. */
function definitions(given: unknown, place: Place): Check {
  mapOf(given, place)
  return () => null
}

/** What each keyword of JSON Schema checks, in this order: cheap checks with clear messages come first. */
export const keywords: Record<string, Keyword> = {
  $defs: definitions,
  definitions,
  type(given, place) {
    const names = [...new Set([given].flat())]
    if (names.length === 0 || !names.every((name) => typeNames.has(name as string)))
      throw invalidInput(place.at, `must be one or more of ${[...typeNames].join(', ')}`)
    const words = `must be of type ${names.join(' or ')}`
    return (value) =>
      names.includes(typeOf(value)) || (names.includes('integer') && Number.isInteger(value))
        ? null
        : mistake(words)
  },
  const: (given, place) => oneOfValues([given], place),
  enum(given, place) {
    assertForm(given, Array.isArray, place, 'a list')
    return oneOfValues(given, place)
  },
  minimum: limit((value, least) => value >= least, 'at least'),
  maximum: limit((value, most) => value <= most, 'at most'),
  exclusiveMinimum: limit((value, bound) => value > bound, 'more than'),
  exclusiveMaximum: limit((value, bound) => value < bound, 'less than'),
  multipleOf(given, place) {
    assertForm(given, positive, place, 'a number above 0')
    return isMultiple(given, place)
  },
  minLength: sizeLimit(lengthOf, false, 'characters'),
  maxLength: sizeLimit(lengthOf, true, 'characters'),
  pattern(given, place) {
    const pattern = patternOf(given, place)
    const failure = mistake(`must match ${pattern.source}`)
    return (value) => (!isText(value) || pattern.test(value) ? null : failure)
  },
  format(given, place) {
    assertForm(given, isText, place, 'a text')
    const matches = formatCheck(given, place.schema.pattern)
    return (value) =>
      !isText(value) || matches?.(value, place.spend) !== false ? null : mistake(formatProblem(given, value))
  },
  minItems: sizeLimit(itemsOf, false, 'items'),
  maxItems: sizeLimit(itemsOf, true, 'items'),
  minProperties: sizeLimit(membersOf, false, 'members'),
  maxProperties: sizeLimit(membersOf, true, 'members'),
  required(given, place) {
    assertForm(given, texts, place, 'a list of names')
    const names = [...new Set(given)]
    return (value) => {
      const missing = isObject(value) ? names.find((name) => !Object.hasOwn(value, name)) : undefined
      return missing === undefined ? null : below(missing, mistake('is missing'))
    }
  },
  dependentRequired(given, place) {
    assertForm(given, isObject, place, 'an object of lists')
    return all(
      Object.entries(given).map(([name, names]) => {
        const check = keywords.required!(names, { ...place, at: `${place.at}/${name}` })
        return ifPresent(name, charged(check, place, (names as string[]).length), place)
      }),
    )
  },
  uniqueItems:
    (given, { spend }) =>
    (value) => {
      if (given !== true || !Array.isArray(value)) return null
      const known = new Set<unknown>()
      spend(value.length * seenSteps)
      for (const [index, item] of value.entries()) {
        known.add(typeof item === 'object' || isText(item) ? textOf(item, spend) : item)
        if (known.size <= index) return below(index, mistake('is there twice'))
      }
      return null
    },
  $ref(given, place) {
    assertForm(given, isText, place, 'a text')
    return place.refer(given, place.at)
  },
  properties(given, place) {
    const checks = mapOf(given, place)
    return overMembers((name) => checks.get(name))
  },
  patternProperties(given, place) {
    return all(
      Array.from(mapOf(given, place), ([text, check]) => {
        const pattern = patternOf(text, place)
        const matching = overMembers((name) => {
          place.spend(4)
          return pattern.test(name) ? check : null
        })
        return charged(matching, place)
      }),
    )
  },
  additionalProperties(given, place) {
    const check = place.compile(given, place.at)
    const { properties = {}, patternProperties = {} } = place.schema
    const patterns = Object.keys(patternProperties as object).map((text) => patternOf(text, place))
    return overMembers((name) =>
      Object.hasOwn(properties as object, name) || patterns.some((pattern) => pattern.test(name))
        ? null
        : check,
    )
  },
  propertyNames(given, place) {
    const check = place.compile(given, place.at)
    return (value) => {
      for (const name of isObject(value) ? namesOf(value) : []) {
        const found = check(name, null)
        if (found !== null) return below(name, mistake(`has a name that ${found.problem}`))
      }
      return null
    }
  },
  prefixItems(given, place) {
    const checks = listOf(given, place)
    return overItems((index) => checks[index])
  },
  items(given, place) {
    if (Array.isArray(given))
      throw invalidInput(place.at, 'must be a single schema: use prefixItems for a list')
    const check = place.compile(given, place.at)
    const { prefixItems } = place.schema
    const first = Array.isArray(prefixItems) ? prefixItems.length : 0
    return overItems((index) => (index < first ? null : check))
  },
  contains(given, place) {
    const check = place.compile(given, place.at)
    const { minContains: least = 1, maxContains: most = Infinity } = place.schema
    for (const count of [least, most === Infinity ? 0 : most])
      assertForm(count, size, place, 'with whole numbers')
    return (value, seen) => {
      if (!Array.isArray(value)) return null
      const fitting: number[] = []
      for (let index = 0; index < value.length; index++)
        if (check(value[index], null) === null) fitting.push(index)
      for (const index of fitting) seen?.add(index)
      if (fitting.length < (least as number)) return mistake(`must contain ${String(least)} that match`)
      return fitting.length > (most as number)
        ? mistake(`must contain at most ${String(most)} that match`)
        : null
    }
  },
  allOf: (given, place) => all(listOf(given, place)),
  anyOf(given, place) {
    const checks = listOf(given, place)
    return (value, seen) => {
      const found = []
      for (const check of checks) {
        const one = attempt(check, value, seen, place)
        // continue, because the other schemas may evaluate more
        if (one === null && seen === null) return null
        if (one !== null) found.push(one)
      }
      return found.length < checks.length ? null : closest(found, place)
    }
  },
  oneOf(given, place) {
    const checks = listOf(given, place)
    return (value, seen) => {
      const found = checks.map((check) => attempt(check, value, seen, place)).filter((one) => one !== null)
      if (found.length === checks.length) return closest(found, place)
      return found.length === checks.length - 1 ? null : mistake('matches more than one alternative')
    }
  },
  not(given, place) {
    const check = place.compile(given, place.at)
    return (value) => (check(value, null) === null ? mistake('must not match') : null)
  },
  if(_, place) {
    const [condition, then, otherwise] = ['if', 'then', 'else'].map((name) =>
      place.compile(place.schema[name] ?? true, place.at.replace(/if$/, name)),
    ) as [Check, Check, Check]
    return (value, seen) => (attempt(condition, value, seen, place) === null ? then : otherwise)(value, seen)
  },
  dependentSchemas: (given, place) =>
    all(Array.from(mapOf(given, place), ([name, check]) => ifPresent(name, check, place))),
}

/** The last keywords: they apply to what all others have left unevaluated. */
export const lastKeywords: Record<string, Keyword> = {
  unevaluatedProperties(given, place) {
    const check = place.compile(given, place.at)
    return overMembers((name, seen) => (seen?.has(name) ? null : check))
  },
  unevaluatedItems(given, place) {
    const check = place.compile(given, place.at)
    return overItems((index, seen) => (seen?.has(index) ? null : check))
  },
}

/** If all alternatives fail, the one that got furthest was probably meant. */
function closest(found: readonly Failure[], { spend }: Place): Failure {
  const deepest = found.reduce((best, one) => (one.pathLength > best.pathLength ? one : best))
  if (deepest.within !== null) return deepest
  // nested alternatives would double the message at each level
  const length = found.reduce((sum, { problem }) => sum + problem.length, 0)
  if (length > 4000) return mistake('matches none of the alternatives')
  spend(4 + length / 16)
  return mistake(Array.from(new Set(found.map(({ problem }) => problem))).join(', or '))
}
