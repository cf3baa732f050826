import { describePlainError } from '../errors/describe-error.ts'
import { invalidInput } from '../errors/millrace-error.ts'

/** A value that JSON would empty. The path is like `/items/0/price`. */
interface Loss {
  path: string
  kind: string
}

const advice: Record<string, string> = {
  Promise: 'await it',
  Set: 'write [...set]',
  Map: 'write Object.fromEntries(map)',
  Error: 'pass its message',
}

/**
 * A value as JSON text. It refuses undefined, a function, a BigInt or a cycle, and what JSON would turn into `{}` or
 * `null`, such as a promise, a `Map` or NaN.
 *
 * @param spared a kind of object that may become `{}`
 * @throws INVALID_INPUT naming the field
 */
export function jsonTextOf(value: unknown, field: string, spared?: 'Error'): string {
  let problem = 'is required and must be JSON-serializable'
  try {
    const text = JSON.stringify(value) as string | undefined
    if (text !== undefined) {
      // a replacer would triple the cost
      const loss = (text.includes('null') || text.includes('{}')) && findLoss(value, '', spared)
      if (!loss) return text
      const { path, kind } = loss
      problem = `${path && `at ${path} `}is not JSON-serializable (${kind}): ${advice[kind] ?? 'pass plain data, or null'}`
    }
  } catch (error) {
    problem = `is not JSON-serializable: ${describePlainError(error)}`
  }
  throw invalidInput(field, problem)
}

/** Visits what `JSON.stringify` has visited, so it meets no cycle. */
function findLoss(given: unknown, key: string | number, spared?: string): Loss | false {
  if (typeof given === 'number') return !Number.isFinite(given) && { path: '', kind: String(given) }
  if (typeof given !== 'object' || given === null) return false
  if (given instanceof Date) return Number.isNaN(given.getTime()) && { path: '', kind: 'Invalid Date' }
  const { toJSON } = given as { toJSON?: unknown }
  const value: unknown = typeof toJSON === 'function' ? toJSON.call(given, String(key)) : given
  if (typeof value !== 'object' || value === null) return findLoss(value, key)
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) {
      const loss = findLoss(value[at], at, spared)
      if (loss) return { ...loss, path: `/${at}${loss.path}` }
    }
    return false
  }
  let isEmpty = true
  // several times as fast as `Object.keys`, if V8 sees this very test for inherited fields
  for (const name in value) {
    if (!Object.prototype.hasOwnProperty.call(value, name)) continue
    const part = (value as Record<string, unknown>)[name]
    isEmpty &&= part === undefined || typeof part === 'function'
    const loss = typeof part !== 'string' && findLoss(part, name, spared)
    if (loss) return { ...loss, path: `/${name}${loss.path}` }
  }
  if (!isEmpty) return false
  // built-in objects name their kind, and instances of users' classes don't
  const tag = value instanceof Error ? 'Error' : Object.prototype.toString.call(value).slice(8, -1)
  const kind = 'then' in value ? 'Promise' : tag
  return kind !== 'Object' && kind !== spared && JSON.stringify(value) === '{}' && { path: '', kind }
}

/** Stands for the data of an event or a message that is JSON already, so that its caller may change the original. */
export class Serialized {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

/** An event or a message as it is now, for a write that first has to wait. The write reports what is wrong with it. */
export function withSerializedData<Item extends { data: unknown }>(item: Item): Item {
  if (typeof item !== 'object' || item === null || Array.isArray(item)) return item
  const copy = copyWritten(item)
  try {
    copy.data = new Serialized(jsonTextOf(copy.data, 'data'))
  } catch {
    // the write knows the name of the field
  }
  return copy
}

/** Copies an event or a message, also the getters of its class. Headers such as a `Map` stay, so that the write refuses them. */
export function copyWritten<Item extends object>(item: Item): Item {
  const copy = { ...item } as Record<string, unknown>
  for (const name of ['type', 'key', 'tenant', 'data', 'headers'])
    if (!(name in copy) && name in item) copy[name] = Reflect.get(item, name)
  if (Object.prototype.toString.call(copy.headers) === '[object Object]') copy.headers = { ...copy.headers! }
  return copy as Item
}
