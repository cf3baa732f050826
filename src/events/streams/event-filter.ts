import { isObject } from '../../base/json/is-object.ts'
import type {
  EventFilter,
  FilterAlternative,
  FilterComparison,
  FilterPattern,
  FilterValue,
} from '../../base/api/event-filter.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'

/** In bytes of JSON: room for 1,000 ids of up to 120 characters. */
export const maxFilterBytes = 128 * 1024
/** The limit for customers and agents. Only filters up to this size are part of claims: see `is_large_filter.sql`. */
export const smallFilterBytes = 4096
const maxDepth = 16
/**
 * The maximum number of fields and alternatives that have to be checked for each item of a list. Plain values are
 * looked up together.
 */
const maxLooks = 32

/** The parts of an event that a filter can use. */
export interface FilteredEvent {
  type: string
  key: string | null
  dataText: string
}

/**
 * Checks a filter from a user.
 *
 * @throws INVALID_INPUT with the name of the invalid part, such as `filter.data.status[1]`
 */
export function assertFilter(
  filter: unknown,
  maxBytes: number = maxFilterBytes,
): asserts filter is EventFilter {
  if (!isObject(filter) || Object.keys(filter).length === 0)
    throw invalidInput('filter', 'must be an object with type, key or data')
  for (const name of Object.keys(filter))
    if (!['type', 'key', 'data'].includes(name))
      throw invalidInput(
        `filter.${name}`,
        'is not a known field: use type, key and data, such as {"data":{"status":["paid"]}}',
      )
  for (const name of ['type', 'key'])
    if (name in filter && !Array.isArray(filter[name]))
      throw invalidInput(`filter.${name}`, 'must be a list of alternatives')
  assertPattern(filter, 'filter', 0)
  if (looksOf(filter) > maxLooks)
    throw invalidInput('filter', `must have at most ${maxLooks} fields and operators in total`)
  if (new TextEncoder().encode(JSON.stringify(filter)).length > maxBytes)
    throw invalidInput('filter', `must have at most ${maxBytes} bytes`)
}

function looksOf(pattern: unknown): number {
  if (!isObject(pattern) && !Array.isArray(pattern)) return 0
  const parts: unknown[] = Object.values(pattern)
  return parts.reduce<number>((sum, part) => sum + looksOf(part), Array.isArray(pattern) ? 0 : parts.length)
}

function assertPattern(pattern: unknown, path: string, depth: number): void {
  if (Array.isArray(pattern)) {
    if (pattern.length === 0)
      throw invalidInput(
        path,
        'must have an alternative: to match every value, leave the field out; to match none, list a value that never occurs, such as ""',
      )
    return pattern.forEach((one, index) => assertAlternative(one, `${path}[${index}]`))
  }
  if (!isObject(pattern))
    throw invalidInput(path, 'must be a list of alternatives, such as ["a", "b"], or an object')
  if (depth > maxDepth) throw invalidInput('filter', `must not be nested deeper than ${maxDepth}`)
  const fields = Object.entries(pattern)
  if (fields.length === 0) throw invalidInput(path, 'must name a field')
  for (const [name, part] of fields) {
    if (name === '$or') throw invalidInput(`${path}.$or`, 'is not supported: create a webhook for each case')
    assertPattern(part, `${path}.${name}`, depth + 1)
  }
}

/** What each operator takes, and how an error says so. */
const operators: Record<string, [takes: (value: unknown) => boolean, shape: string]> = {
  prefix: [(value) => typeof value === 'string', 'a string'],
  'anything-but': [
    (value) => (Array.isArray(value) ? value.length > 0 && value.every(isValue) : isValue(value)),
    'a value or a list of values',
  ],
  numeric: [isRange, 'a list such as [">", 0, "<=", 5]'],
  exists: [(value) => typeof value === 'boolean', 'true or false'],
}

function assertAlternative(one: unknown, path: string): void {
  if (typeof one === 'string' && !one.isWellFormed()) throw invalidInput(path, 'must be well-formed Unicode')
  // it would also match its neighbours
  if (typeof one === 'number' && !(Math.abs(one) <= Number.MAX_SAFE_INTEGER))
    throw invalidInput(path, 'is too large to compare exactly: publish such numbers as strings')
  if (isValue(one)) return
  const [[name, value] = [''], ...others] = isObject(one) ? Object.entries(one) : []
  if (!Object.hasOwn(operators, name) || others.length > 0)
    throw invalidInput(
      path,
      `must be a value, or an object with one of: ${Object.keys(operators).join(', ')}`,
    )
  const [takes, shape] = operators[name]!
  if (!takes(value)) throw invalidInput(`${path}.${name}`, `must be ${shape}`)
}

function isValue(value: unknown): value is FilterValue {
  return value === null || ['string', 'number', 'boolean'].includes(typeof value)
}

function isRange(value: unknown): boolean {
  const isPart = (part: unknown, at: number): boolean =>
    at % 2 === 0 ? Object.hasOwn(comparisons, part as string) : typeof part === 'number'
  return Array.isArray(value) && value.length > 0 && value.length % 2 === 0 && value.every(isPart)
}

/** Returns the filter as a predicate. Data is only parsed if a filter needs it, and once for all filters. */
export function filterMatcher(filter: EventFilter | null | undefined): (event: FilteredEvent) => boolean {
  if (filter === null || filter === undefined) return () => true
  const [type, key, data] = [filter.type, filter.key, filter.data].map((part) => part && testOf(part))
  return (event) =>
    (type === undefined || type(event.type)) &&
    (key === undefined || key(event.key ?? undefined)) &&
    (data === undefined || data(parsedData(event)))
}

/** Whether a value matches; undefined: the field is missing. */
type Test = (value: unknown) => boolean

/**
 * Goes through a list only once, no matter how many alternatives there are, because the publisher decides how long
 * it is.
 */
function testOf(pattern: FilterPattern): Test {
  if (Array.isArray(pattern)) return alternativesTest(pattern)
  const fields = Object.entries(pattern).map(([name, part]) => [name, testOf(part)] as const)
  // in a list of objects, a single object has to match all fields
  return anyItem((value) => fields.every(([name, of]) => of(fieldOf(value, name))))
}

/** A list matches if any of its items does. This doesn't recurse, because a stored event can nest more lists than the stack holds (D6). */
function anyItem(test: Test): Test {
  return (value) => {
    if (!Array.isArray(value)) return test(value)
    const lists: unknown[][] = [value]
    for (const list of lists)
      for (const item of list) {
        if (Array.isArray(item)) lists.push(item)
        else if (test(item)) return true
      }
    return false
  }
}

function alternativesTest(alternatives: readonly FilterAlternative[]): Test {
  const plain = new Set<unknown>()
  const others: Test[] = []
  const exists: boolean[] = []
  for (const one of alternatives) {
    if (isValue(one)) plain.add(one)
    else if ('exists' in one) exists.push(one.exists)
    else others.push(operatorTest(one))
  }
  const test = anyItem((value) => plain.has(value) || others.some((matches) => matches(value)))
  return (value) => exists.includes(value !== undefined) || test(value)
}

function operatorTest(one: Exclude<FilterAlternative, FilterValue | { exists: boolean }>): Test {
  if ('prefix' in one) return (value) => typeof value === 'string' && value.startsWith(one.prefix)
  if ('anything-but' in one) {
    const refused = new Set([one['anything-but']].flat())
    return (value) => isValue(value) && !refused.has(value)
  }
  const bounds = boundsOf(one.numeric)
  return (value) =>
    typeof value === 'number' &&
    bounds.every(([name, ends]) => ends.every((end) => comparisons[name](value, end)))
}

/** The lowest and the highest number for each comparison. The others follow from them, however long the list is. */
function boundsOf(range: readonly (FilterComparison | number)[]): [FilterComparison, number[]][] {
  const bounds = new Map<FilterComparison, number[]>()
  for (let at = 0; at < range.length; at += 2) {
    const name = range[at] as FilterComparison
    const numbers = [range[at + 1] as number, ...(bounds.get(name) ?? [])]
    bounds.set(name, [Math.min(...numbers), Math.max(...numbers)])
  }
  return [...bounds]
}

const comparisons: Record<FilterComparison, (a: number, b: number) => boolean> = {
  '=': (a, b) => a === b,
  '<': (a, b) => a < b,
  '<=': (a, b) => a <= b,
  '>': (a, b) => a > b,
  '>=': (a, b) => a >= b,
}

function fieldOf(value: unknown, name: string): unknown {
  return isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined
}

/** Webhooks at about the same position share their events. */
const parsed = new WeakMap<FilteredEvent, { data: unknown }>()

function parsedData(event: FilteredEvent): unknown {
  let known = parsed.get(event)
  if (known === undefined) parsed.set(event, (known = { data: JSON.parse(event.dataText) as unknown }))
  return known.data
}
