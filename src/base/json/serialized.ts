import { isObject } from './is-object.ts'
import { jsonTextOf } from './json-text-of.ts'

/** Stands for the data of an event or a message that is JSON already, so that its caller may change the original. */
export class Serialized {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

/** An event or a message as it is now, for a write that first has to wait. The write reports what is wrong with it. */
export function withSerializedData<Item extends { data: unknown; headers?: unknown }>(item: Item): Item {
  if (!isObject(item as unknown)) return item
  const copy = { ...item }
  if (isObject(item.headers)) copy.headers = { ...item.headers }
  try {
    copy.data = new Serialized(jsonTextOf(item.data, 'data'))
  } catch {
    // the write knows the name of the field
  }
  return copy
}
