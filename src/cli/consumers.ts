import type { Command } from 'commander'
import { maxLag, type ConsumerInfo, type ManagedConsumer } from '../base/api/reader.ts'
import { MillraceError } from '../base/errors/millrace-error.ts'
import { counted } from '../base/errors/text.ts'
import { incompleteWarning } from '../events/streams/consumer-warnings.ts'
import type { Cli } from './io.ts'
import { cell, count, serverCommand, type Call } from './server-command.ts'

const examples = `
Examples:
  $ millrace consumers list orders
  $ millrace consumers rebuild invoices balances
  $ millrace consumers retry invoices balances
  $ millrace consumers skip invoices balances 5731
  $ millrace consumers delete orders old-billing`

const repeats = `A handler that sends or publishes must check \`isReplay\`, or the consumer stops. With \`sendsInReplay\`, all of that goes out again.
Events that were skipped come again, and can block the consumer.`

/** `millrace consumers list | rebuild | retry | skip | delete` */
export function addConsumers(program: Command, cli: Cli): void {
  const consumers = program
    .command('consumers')
    .summary('list, rebuild and delete the consumers of a stream')
    .description('Lists, rebuilds and deletes the consumers of a stream.')
    .helpCommand(false)
    .addHelpText('after', examples)
  serverCommand(consumers, cli, 'list <stream>', listAll).description(
    'List the first 100 consumers, and how far each is behind.',
  )
  serverCommand(consumers, cli, 'rebuild <stream> <consumer>', rebuild)
    .description(
      "Have an app's consumer call its `reset`, and read the stream again. `list` shows how far it is.",
    )
    .option('--force', "rebuild although the stream's first events were deleted")
    .addHelpText('after', `\n${repeats}`)
  serverCommand(consumers, cli, 'retry <stream> <consumer>', retry).description(
    "Retry an app's failing consumer now.",
  )
  serverCommand(consumers, cli, 'skip <stream> <consumer> <offset>', skip).description(
    "Leave out the event that blocks an app's consumer. `list` shows its offset.",
  )
  serverCommand(consumers, cli, 'delete <stream> <consumer>', deleteOne).description(
    'Delete a consumer, so that retention no longer waits for it. A save creates it again.',
  )
}

function listAll({ client, list }: Call<object>, stream: string): Promise<void> {
  return list({
    page: async ({ signal }) => ({ ...(await client.stream(stream).info({ signal })), next: null }),
    items: ({ consumers }) => consumers.filter(({ kind }) => kind === 'consumer'),
    head: ['name', 'offset', 'unread', 'lag', 'missed', 'saved', 'state'],
    row: ({ name, offset, unread, lagMs, missed, updatedAt, managed, stopped }) =>
      [
        name,
        offset,
        count(unread, String, maxLag),
        `${Math.round(lagMs / 1000)} s`,
        missed,
        updatedAt,
        stopped === undefined ? stateOf(managed) : `${stopped}; ${stateOf(managed)}`,
      ].map((value) => cell(value)),
    none: 'There are no consumers. One appears when it first saves an offset.',
  })
}

function stateOf(managed: ManagedConsumer | null): string | null {
  if (managed === null) return null
  return `${managed.isIncomplete ? 'incomplete; ' : ''}${activityOf(managed)}`
}

function activityOf({ failure, rebuilt, nextAttemptAt }: ManagedConsumer): string {
  if (failure === null)
    return rebuilt === null ? 'run by an app' : `rebuilding, ${Math.floor(100 * rebuilt)}%`
  const next = nextAttemptAt ? `; next attempt at ${nextAttemptAt.slice(0, 19)}Z` : ''
  return `${failure.offset === null ? 'held up' : `fails at ${failure.offset}`}: ${failure.error}${next}`
}

async function rebuild(call: Call<{ force?: boolean }>, stream: string, name: string): Promise<void> {
  const { cli, client, options, flags, done } = call
  const offset = await client
    .stream(stream)
    .consumer(name)
    .rebuild({ ...options, force: flags.force })
  // the rebuild has begun, also with a key that may not read
  const managed = (await findConsumer(call, stream, name).catch(() => undefined))?.managed
  const count = managed?.rebuildEvents ?? null
  const events = count === null ? 'all stored events of its types' : counted(count, 'event')
  done(
    { offset },
    `${cell(name)} will reset its tables, and its handler will run again for ${events}.\n${repeats}`,
  )
  if (managed?.isIncomplete) cli.io.stderr.write(`${cell(incompleteWarning(stream, name))}\n`)
}

async function retry({ client, options, done }: Call<object>, stream: string, name: string): Promise<void> {
  const retried = await client.stream(stream).consumer(name).retry(options)
  const state = retried
    ? 'tries again now'
    : "isn't waiting for a retry: it doesn't fail, or an attempt is running"
  done({ retried }, `${cell(name)} ${state}`)
}

async function findConsumer(
  { client, options }: Call<object>,
  stream: string,
  name: string,
): Promise<ConsumerInfo | undefined> {
  const { consumers } = await client.stream(stream).info(options)
  return consumers.find((one) => one.kind === 'consumer' && one.name === name)
}

/** `from` makes sure that it passes no other event. */
async function skip(call: Call<object>, stream: string, name: string, given: string): Promise<void> {
  const { client, options, done } = call
  const found = await findConsumer(call, stream, name)
  if (found === undefined) throw noConsumer(stream, name)
  const offset = found.managed?.failure?.offset ?? null
  if (offset === null) throw new MillraceError('CONFLICT', `no event blocks the consumer "${name}"`)
  if (given !== String(offset))
    throw new MillraceError('CONFLICT', `the event ${offset} blocks the consumer "${name}", and not ${given}`)
  await client
    .stream(stream)
    .consumer(name)
    .save(offset, { ...options, from: found.offset })
  done({ skipped: offset }, `${cell(name)} has skipped the event ${offset}`)
}

function noConsumer(stream: string, name: string): MillraceError {
  return new MillraceError('NOT_FOUND', `the stream "${stream}" has no consumer "${name}"`)
}

async function deleteOne(
  { client, options, done }: Call<object>,
  stream: string,
  name: string,
): Promise<void> {
  if (!(await client.stream(stream).consumer(name).delete(options))) throw noConsumer(stream, name)
  done({ deleted: true }, `deleted ${cell(name)}`)
}
