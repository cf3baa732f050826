// A schema runs once for each event or run: when the app writes it, or else when a handler gets it. The app stores the
// schema's output, which a second run could reject or change again, and notes that in a header.
import { isObject } from '../json/is-object.ts'
import { jsonTextOf } from '../json/json-text-of.ts'
import type { Mistake } from '../json/validation/check.ts'
import type { SchemaIssue, StandardSchema } from '../json/standard-schema.ts'

const checkedHeader = 'millrace-checked'

/** An event or a message. */
export interface WithData {
  data: unknown
  headers?: Record<string, string> | null | undefined
}

/** Makes the error for data that a schema has rejected. */
export type Refuse = (mistake: Mistake) => Error

/** Returns the event or message with the schema's output as its data. */
export async function checkWritten<Item extends WithData>(
  schema: StandardSchema,
  item: Item,
  refuse: Refuse,
): Promise<Item> {
  const data = await validate(schema, item.data, refuse)
  const headers = item.headers ?? {}
  // the write reports headers that aren't an object
  if (!isObject(headers)) return item
  return { ...item, data: data ?? null, headers: { ...headers, [checkedHeader]: stampOf(data) } }
}

/** Returns the data for a handler, which is the same whether the app or somebody else has written it. */
export async function checkArrived(
  schema: StandardSchema,
  { data, headers }: WithData,
  refuse: Refuse,
): Promise<unknown> {
  const stamp = headers?.[checkedHeader]
  if (stamp === stampOf(data)) return data
  if (data === null && stamp === stampOf(undefined)) return undefined
  const output = await validate(schema, data, refuse)
  return output === undefined ? undefined : JSON.parse(jsonTextOf(output, 'data'))
}

async function validate(schema: StandardSchema, data: unknown, refuse: Refuse): Promise<unknown> {
  const result = await schema['~standard'].validate(data)
  if (!result.issues) return result.value
  const { length, 0: first } = result.issues
  const more = length > 1 ? ` (and ${length - 1} more)` : ''
  throw refuse({ path: pointerOf(first?.path), problem: `is invalid: ${first?.message}${more}` })
}

function pointerOf(path: SchemaIssue['path'] = []): string {
  const names = Array.from(path, (part) => String(typeof part === 'object' ? part.key : part))
  return names.map((name) => `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`).join('')
}

/** A checksum (FNV-1a), so that the header doesn't count for data that was edited, or that it was copied to. */
function stampOf(data: unknown): string {
  const text = data === undefined ? '' : jsonTextOf(data, 'data')
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  return (hash >>> 0).toString(36)
}
