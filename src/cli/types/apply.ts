import type { EventType, EventTypeFields } from '../../base/api/event-type.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { counted, firstNames } from '../../base/errors/text.ts'
import { canonicalJson } from '../../base/json/canonical-json.ts'
import { withoutNullable } from '../../base/json/without-nullable.ts'
import { openSource } from '../files/source.ts'
import { cell, type Call } from '../server-command.ts'
import type { BodyKind, ForeignType } from './api-types.ts'
import { foreignTypes, isOwnForm } from './file-forms.ts'
import { readValues } from './read-values.ts'
import { partOf } from './references.ts'

const ofZod = `is code, which this command doesn't run. If it exports \`events\`, a map from names to Zod 4 schemas, run \`npx tsx -e "import { z } from 'zod'; import { events } from './events.ts'; for (const type in events) console.log(JSON.stringify({ type, schema: z.toJSONSchema(events[type], { io: 'input' }) }))" > event-types.json\`, and apply that file`

/** What the command says about the types that it has read in a certain way. */
const notes: [string, (type: ForeignType) => boolean][] = [
  ['The whole body is the data, as the format `raw` sends it', ({ body }) => body === 'data'],
  [
    "The body's field `data` is the data, as the format `standard` sends it",
    ({ body }) => body === 'envelope',
  ],
  ['The file has no schema for', lacksSchema],
]

/** `millrace types apply` */
export async function apply(call: Call<{ body?: BodyKind }>, stream: string, file: string): Promise<void> {
  const { cli, client, options, flags, done } = call
  if (/\.[cm]?[jt]s$/.test(file)) throw invalidInput('the file', ofZod)
  const values = await readValues(await openSource(cli.io, file))
  if (partOf(values.at(-1)?.value).done === false)
    throw invalidInput('the file', "ends before the last page of Svix's list: append the other pages")
  const own = values.map(({ value }) => value).filter(isOwnForm)
  const foreign = values.flatMap((one) => (isOwnForm(one.value) ? [] : foreignTypes(one, stream, flags.body)))
  const names = new Set<string>()
  const twice = foreign.find(({ type }) => names.has(type) || !names.add(type))
  if (twice) throw invalidInput(`the type ${twice.type}`, 'is in the file twice')
  const stored = foreign.length === 0 ? [] : await client.eventTypes.list(stream, options)
  for (const { type, updatedAt: _, ...fields } of [
    ...own,
    ...foreign.flatMap((one) => changed(one, stored)),
  ]) {
    try {
      await client.eventTypes.set(stream, type, fields as Partial<EventTypeFields>, options)
    } catch (error) {
      if (!isMillraceError(error) || error.code !== 'INVALID_INPUT') throw error
      throw new MillraceError(error.code, `${type}: ${error.message}`, { cause: error })
    }
  }
  for (const [note, holds] of notes) {
    const read = foreign.filter(holds).map(({ type }) => cell(type))
    if (read.length > 0) cli.io.stderr.write(`${note}: ${firstNames(read, 5)}\n`)
  }
  const set = own.length + foreign.length
  if (set === 0) cli.io.stderr.write('The file has no event types.\n')
  done({ set }, `set ${counted(set, 'type')} of ${cell(stream)}`)
}

/** The type to write, unless it is stored already. Fields that the file can't give, such as `onMismatch`, stay as they are. */
function changed(read: ForeignType, stored: EventType[]): (ForeignType & Partial<EventType>)[] {
  const { body: _, ...given } = read
  const old = stored.find(({ type }) => type === given.type)
  const next = { ...old, ...given }
  const meaningOf = (type: Partial<EventType>): string =>
    canonicalJson({ ...type, schema: withoutNullable(type.schema ?? {}) })
  if (old !== undefined && meaningOf(old) === meaningOf(next)) return []
  return [lacksSchema(next) ? { ...next, schema: null } : next]
}

function lacksSchema({ schema }: ForeignType): boolean {
  return Object.keys(schema ?? {}).length === 0
}
