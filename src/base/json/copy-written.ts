import { jsonTextOf } from './json-text-of.ts'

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
