import { Option, type Command } from 'commander'
import { eventTypeFields } from '../../base/api/event-type.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { fieldsOf, withFields } from '../field-options.ts'
import { connect } from '../connection.ts'
import type { Cli } from '../io.ts'
import { printable } from '../printable.ts'
import { cell, count, serverCommand, type Call } from '../server-command.ts'
import { counted } from '../../base/errors/text.ts'
import { explainInvalid, explainUndescribed, summarizeCheck } from '../../events/event-types/explain-check.ts'
import { apply } from './apply.ts'
import { typescriptOf } from './typescript-of.ts'

const examples = `
Events that don't match the schema of their type are rejected, or only reported. Types
without a schema are not checked.

Examples:
  $ millrace types set orders order.created --schema '{"required":["total"]}'
  $ millrace types apply orders event-types.json
  $ millrace types apply orders openapi.yaml
  $ millrace types list orders --json > event-types.json
  $ millrace types check orders
  $ millrace types generate orders > events.ts

The file for \`types apply\` is JSON or YAML: an OpenAPI or AsyncAPI document, Svix's event
types, a map from names to JSON Schemas, or types in a list or one per line:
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
        cell(description.replace(/\s+/g, ' ').trim()),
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
  serverCommand(types, cli, 'apply <stream> <file>', apply)
    .description('Create or update all types in a file, such as the webhooks of an OpenAPI document.')
    .addOption(
      new Option(
        '--body <kind>',
        "whether a body in OpenAPI or AsyncAPI is the event's data, or an envelope with it in `data` (default: by its fields)",
      ).choices(['data', 'envelope']),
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
