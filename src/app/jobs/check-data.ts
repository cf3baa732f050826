// A schema runs once for each event or run: when the app writes it, or else when a handler gets it. The app stores the
// schema's output, which a second run could reject or change again, and notes that in a header.
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { checksum } from '../../base/json/checksum.ts'
import { jsonTextOf, copyWritten, Serialized } from '../../base/json/json-text-of.ts'
import { mistakeOf } from '../../base/json/schema-mistake.ts'
import type { Mistake } from '../../base/json/validation/check.ts'
import type { StandardSchema } from '../../base/json/standard-schema.ts'
import { isPlainObject } from '../../base/names/labels.ts'
import { checkedHeader } from '../../work/queues/run-headers.ts'

/** An event or a message. */
export interface WithData {
  data: unknown
  headers?: Record<string, string> | null | undefined
}

/** A schema's output, or why it has rejected the data. */
type Checked = { data: unknown } | Mistake

/** Returns the event or message with the schema's output as its data, which is serialized. */
export async function checkWritten<Item extends WithData>(
  schema: StandardSchema,
  item: Item,
  refuse: (mistake: Mistake) => Error,
): Promise<Item> {
  const written = copyWritten(item)
  const headers = written.headers ?? {}
  const validating = schema['~standard'].validate(item.data)
  // no `await` without need: the output can share objects with the input, which the caller may change next
  const result = 'then' in validating ? await validating : validating
  if (result.issues) throw refuse(mistakeOf(result.issues))
  // the write reports headers that aren't an object
  if (!isPlainObject(headers)) return written
  const text = textOf(result.value)
  return {
    ...written,
    data: new Serialized(text || 'null'),
    headers: { ...headers, [checkedHeader]: checksum(text) },
  }
}

/** Returns the data for a handler, which is the same whether the app or somebody else has written it. */
export async function checkArrived(schema: StandardSchema, { data, headers }: WithData): Promise<Checked> {
  const stamp = headers?.[checkedHeader]
  // unlike `textOf`, this refuses nothing: `1e999` is for the schema to judge
  if (stamp === checksum(JSON.stringify(data) ?? '')) return { data }
  if (data === null && stamp === checksum(textOf(undefined))) return { data: undefined }
  let checked = await validate(schema, data)
  // JSON has no other way to say "no data", as a cron does
  if ('problem' in checked && data === null) checked = await validate(schema, undefined)
  if ('problem' in checked || checked.data === undefined) return checked
  return { data: JSON.parse(jsonTextOf(checked.data, 'data')) }
}

/** Whether this is the very text that the app has checked and written. Then {@link checkArrived} would return its data as it is. */
export function isCheckedText(dataText: string, headers: WithData['headers']): boolean {
  return headers?.[checkedHeader] === checksum(dataText)
}

export function describeMistake({ path, problem }: Mistake): string {
  return path === '' ? `data ${problem}` : `data at ${path} ${problem}`
}

/**
 * The error for data that a job's schema rejects.
 *
 * @param at the prefix for names in errors
 */
export function rejectedData(job: string, mistake: Mistake, at = ''): MillraceError {
  return new MillraceError('INVALID_INPUT', `job "${job}": ${at}${describeMistake(mistake)}`, {
    details: { field: `${at}data`, path: mistake.path },
  })
}

async function validate(schema: StandardSchema, data: unknown): Promise<Checked> {
  const result = await schema['~standard'].validate(data)
  return result.issues ? mistakeOf(result.issues) : { data: result.value }
}

/** The header has a checksum of this, so that it doesn't count for data that was edited, or that it was copied to. */
function textOf(data: unknown): string {
  return data === undefined ? '' : jsonTextOf(data, 'data')
}
