import { maxJsonDepth } from '../../base/json/scan.ts'
import { isTransaction } from './adapters/clients.ts'

/**
 * The arguments of a call that starts later, so that its caller can reuse its objects. It copies plain objects and lists.
 * `structuredClone` would drop the `toJSON` of an instance, and refuse a transaction.
 */
export function copyArguments(given: unknown[]): unknown[] {
  return copyOf(given, new Set()) as unknown[]
}

function copyOf(value: unknown, around: Set<object>): unknown {
  if (typeof value !== 'object' || value === null) return value
  // the write refuses both
  if (around.has(value) || around.size > maxJsonDepth) return value
  const isList = Object.getPrototypeOf(value) === Array.prototype
  if (!isList && Object.getPrototypeOf(value) !== Object.prototype) return value
  around.add(value)
  const copy = isList ? (value as unknown[]).map((item) => copyOf(item, around)) : copyFields(value, around)
  around.delete(value)
  return copy
}

function copyFields(original: object, around: Set<object>): object {
  const copy: Record<string, unknown> = { ...original }
  const fields = Object.entries(copy)
  // a copy would lack hidden fields, such as those of a schema
  if (fields.length < Object.getOwnPropertyNames(original).length) return original
  for (const [name, value] of fields)
    if (name !== 'tx' || !isTransaction(value)) copy[name] = copyOf(value, around)
  return copy
}
