import type { Command } from 'commander'
import { eventTypeFields, type EventType } from '../../base/api/event-type.ts'
import { invalidInput, isMillraceError, MillraceError, tooLarge } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { capitalsHint, checkJson } from '../check-json.ts'
import { placeName, readEntries } from '../files/entries.ts'
import { openSource, type Source } from '../files/source.ts'
import { fieldsOf, withFields } from '../field-options.ts'
import { connect } from '../connection.ts'
import type { Cli } from '../io.ts'
import { printable } from '../printable.ts'
import { cell, count, serverCommand, type Call } from '../server-command.ts'
import { counted } from '../../base/errors/text.ts'
import { explainInvalid, explainUndescribed, summarizeCheck } from '../../events/event-types/explain-check.ts'
import { typescriptOf } from './typescript-of.ts'

const examples = `
Events that don't match the schema of their type are rejected, or only reported. Types
without a schema are not checked.

Examples:
  $ millrace types set orders order.created --schema '{"required":["total"]}'
  $ millrace types apply orders event-types.json
  $ millrace types list orders --json > event-types.json
  $ millrace types check orders
  $ millrace types generate orders > events.ts

The file for \`types apply\` has one type, a JSON array of types, or one per line:
  {"type":"order.created","description":"…","schema":{…},"example":{…}}`

/** `millrace types list | set | apply | check | remove | generate` */
export function addTypes(program: Command, cli: Cli): void {
  const types = program
    .command('types')
    .summary('define the event types of a stream, and check events')
    .description('Lists, sets and removes the event types of a stream.')
    .helpCommand(false)
    .addHelpText('after', examples)
  serverCommand(types, cli, 'list <stream>', ({ client, options, list, style }, stream: string) =>
    list({
      page: async () => ({ types: await client.eventTypes.list(stream, options), next: null }),
      items: (page) => page.types,
      head: ['type', 'version', 'invalid events', 'description'],
      row: ({ type, version, schema, onMismatch, deprecated, description }) => [
        cell(type) + (deprecated ? style.yellow(' (deprecated)') : ''),
        cell(version),
        schema === null ? '–' : onMismatch === 'refuse' ? 'refused' : 'reported',
        cell(description),
      ],
      none: 'The stream has no event types. To add one, see `millrace types --help`.',
    }),
  ).description('List the types of a stream, and what happens to events that do not match.')
  const set = serverCommand(
    types,
    cli,
    'set <stream> <type>',
    async ({ client, options, flags, done }: Call<Record<string, unknown>>, stream: string, type: string) =>
      done(
        await client.eventTypes.set(stream, type, fieldsOf(flags, eventTypeFields), options),
        `set ${cell(type)} of ${cell(stream)}`,
      ),
  ).description('Create an event type, or replace its description and schema.')
  withFields(set, eventTypeFields)
  serverCommand(types, cli, 'apply <stream> <file>', apply).description(
    'Create or update all types in a file.',
  )
  serverCommand(types, cli, 'check <stream>', check).description(
    'Check recent events, and exit with 1 if any breaks its schema or has an undescribed type.',
  )
  serverCommand(
    types,
    cli,
    'remove <stream> <type>',
    async ({ client, options, done }, stream: string, type: string) => {
      await client.eventTypes.remove(stream, type, options)
      done({ removed: true }, `removed ${cell(type)} of ${cell(stream)}`)
    },
  ).description('Remove an event type. Its events are no longer checked.')
  types
    .command('generate <stream>')
    .description('Print TypeScript for the events of a stream.')
    .action(async (stream: string) => {
      const { io } = cli
      const found = await connect(io).eventTypes.list(stream, { signal: io.signal })
      if (found.length === 0)
        throw new MillraceError(
          'NOT_FOUND',
          'the stream has no event types: to add one, see `millrace types --help`',
        )
      io.stdout.write(typescriptOf(stream, found))
    })
}

async function check({ cli, client, options, list, style }: Call, stream: string): Promise<void> {
  const types = await client.eventTypes.check(stream, options)
  await list({
    page: async () => ({ next: null }),
    items: () => types,
    head: ['type', 'checked', 'invalid', 'last mistake'],
    row: ({ type, checked, invalid, lastInvalid, undescribed }) => [
      cell(type),
      String(checked),
      count(invalid, style.red),
      undescribed > 0 ? 'the type is not described' : cell(lastInvalid && explainInvalid(lastInvalid)),
    ],
    none: 'The stream has no type with a schema. To add one, see `millrace types --help`.',
  })
  cli.io.stderr.write(`${cell(stream)}: ${summarizeCheck(types)}\n`)
  const undescribed = explainUndescribed(stream, types)
  if (undescribed !== null) cli.io.stderr.write(`${printable(undescribed)}\n`)
  const unchecked = types.filter((one) => one.checked + one.undescribed === 0).length
  if (unchecked > 0 && types.some(({ checked }) => checked > 0))
    cli.io.stderr.write(`${counted(unchecked, 'type')} had no recent event to check\n`)
  // a misspelled stream must not pass in CI
  if (types.length === 0 || undescribed !== null || types.some(({ invalid }) => invalid > 0)) cli.exitCode = 1
}

async function apply({ cli, client, options, done }: Call, stream: string, file: string): Promise<void> {
  const types = await typesIn(await openSource(cli.io, file))
  for (const text of types) {
    // the format that `list` prints
    const { type, updatedAt: _, ...fields } = JSON.parse(text) as EventType
    try {
      await client.eventTypes.set(stream, type, fields, options)
    } catch (error) {
      if (!isMillraceError(error) || error.code !== 'INVALID_INPUT') throw error
      throw new MillraceError(error.code, `${type}: ${error.message}`, { cause: error })
    }
  }
  if (types.length === 0) cli.io.stderr.write('The file has no event types.\n')
  done({ set: types.length }, `set ${counted(types.length, 'type')} of ${cell(stream)}`)
}

/** The types of a stream have at most 4 MiB. The rest is room for indentation. */
const maxFileBytes = 32 * 1024 * 1024
const maxEntries = 10_000

const schemaKeywords = ['$schema', '$ref', 'properties', 'required', 'items', 'allOf', 'anyOf', 'oneOf']

/** Reads the whole file, so that nothing of a broken one is applied. */
async function typesIn(source: Source): Promise<string[]> {
  const texts: string[] = []
  for await (const entry of readEntries(source)) {
    if (entry.end > maxFileBytes) throw tooLarge('the file', maxFileBytes)
    if (texts.length === maxEntries)
      throw invalidInput('the file', `is over the limit of ${maxEntries} entries`)
    const value = checkJson(entry.text, placeName(entry))
    if (isObject(value) && !('schema' in value) && schemaKeywords.some((name) => name in value))
      throw invalidInput(
        placeName(entry),
        'is a bare JSON Schema: wrap it as {"type":"order.created","schema":…}',
      )
    if (!isObject(value) || typeof value.type !== 'string')
      throw invalidInput(
        placeName(entry),
        `must be an event type: {"type":…}${capitalsHint(value, ['type', 'schema'])}`,
      )
    texts.push(entry.text)
  }
  return texts
}
