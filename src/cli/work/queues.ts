import type { Command } from 'commander'
import type { ClaimOptions, Held, QueueClient, Settled } from '../../client/queues.ts'
import type { Cli } from '../io.ts'
import { list, wholeNumber } from '../options.ts'
import { jsonLine } from '../printable.ts'
import { cell, count, serverCommand, type Call } from '../server-command.ts'
import { addDeadLetters } from './dead-letters.ts'
import { dataOf, messageOf, withMessageOptions, type MessageFlags } from './message-options.ts'
import { addQueueSettings } from './queue-settings.ts'
import { addWaitingMessages } from './waiting-messages.ts'

/** The server has its own limits; this one only catches typos. */
const maxMs = 366 * 86_400_000

const examples = `
Examples:
  $ millrace queues send mails '{"to":"a@b.c"}' --type welcome
  $ millrace queues claim mails --wait-ms 30000 --json
  $ millrace queues ack mails 17 5f0c…      (the id and the lease of the claim)
  $ millrace queues configure mails --concurrency 20 --rate-limit 100
  $ millrace queues configure mails --target https://app.example/api/mails
  $ millrace queues dead mails
  $ millrace queues redrive mails`

/** `millrace queues list | show | configure | pause | resume | send | messages | update | cancel | claim | ack | return | retry | extend | fail | dead | redrive | purge` */
export function addQueues(program: Command, cli: Cli): void {
  const queues = program
    .command('queues')
    .summary('send and process messages, and manage queues')
    .description('Sends, claims and settles messages, and manages queues and dead letters.')
    .helpCommand(false)
    .addHelpText('after', examples)
  serverCommand(queues, cli, 'list', ({ client, list, style }) =>
    list({
      page: (range) => client.queues(range),
      items: (page) => page.queues,
      head: ['queue', 'ready', 'delayed', 'blocked', 'leased', 'dead', 'oldest ready', ''],
      row: ({ name, ready, delayed, blocked, leased, dead, oldestReadyAt, capped, paused }) => [
        `${cell(name)}${paused ? style.yellow(' (paused)') : ''}`,
        ...[ready, delayed, blocked, leased].map(cell),
        count(dead, style.red),
        cell(oldestReadyAt),
        capped ? '(not all messages were counted)' : '',
      ],
      none: 'There are no queues. Send a message to create one: `millrace queues send --help`.',
    }),
  ).description('List the queues, and how many messages they have.')
  serverCommand(queues, cli, 'show <queue>', async ({ client, options, show }, queue: string) =>
    show(await client.queue(queue).stats(options)),
  )
    .alias('stats')
    .description('Show how many messages a queue has, by state.')
  addQueueSettings(queues, cli)
  withMessageOptions(serverCommand(queues, cli, 'send <queue>', send)).description(
    'Send a message. The queue is created with its first one.',
  )
  serverCommand(queues, cli, 'claim <queue>', claim)
    .description('Claim messages to process. Each comes with a lease.')
    .option('-n, --limit <n>', 'at most this many', wholeNumber(1, 1000), 1)
    .option('-t, --types <types>', 'only these types, separated by commas', list)
    .option(
      '--lease-ms <ms>',
      "how long they are leased (default: each message's own time)",
      wholeNumber(1, 86_400_000),
    )
    .option('--wait-ms <ms>', 'how long to wait for one (default: not at all)', wholeNumber(0, 30_000))
  addSettles(queues, cli)
  addWaitingMessages(queues, cli)
  addDeadLetters(queues, cli)
}

async function send(call: Call<MessageFlags>, queue: string, data?: string): Promise<void> {
  const message = messageOf(call.flags, await dataOf(call.cli.io, data))
  const sent = await call.client.queue(queue).send(message, call.options)
  const { bold } = call.style
  call.done(sent, `${sent.duplicate ? 'already sent' : 'sent'} to ${bold(queue)} as ${bold(String(sent.id))}`)
}

async function claim(call: Call<ClaimOptions>, queue: string): Promise<void> {
  const { messages } = await call.client.queue(queue).claim({ ...call.flags, ...call.options })
  await call.list({
    page: async () => ({ messages, next: null }),
    items: (page) => page.messages,
    head: ['id', 'lease', 'attempt', 'type', 'key', 'data'],
    row: ({ id, lease, attempt, maxAttempts, type, key, dataText }) =>
      [id, lease, `${attempt}/${maxAttempts}`, type, key, jsonLine(dataText)].map(cell),
    none: 'There is nothing to claim.',
  })
}

interface SettleFlags {
  delayMs?: number
  leaseMs?: number
  error?: string
  reason?: string
}
type Settle = (
  queue: QueueClient,
  held: Held,
  flags: SettleFlags,
  call: { signal: AbortSignal },
) => Promise<Settled[]>

function addSettles(queues: Command, cli: Cli): void {
  const settle = (name: string, description: string, run: Settle): Command =>
    serverCommand(
      queues,
      cli,
      name,
      async (call: Call<SettleFlags>, queue: string, id: number, lease: string) => {
        const [settled] = await run(call.client.queue(queue), { id, lease }, call.flags, call.options)
        if (settled === undefined) return
        const { held, dead } = settled
        if (!held) cli.exitCode = 1
        if (held || call.json)
          return call.done(
            settled,
            `${name} ${id}${dead === true ? ': that was its last attempt, it is dead' : ''}`,
          )
        cli.io.stderr.write(`millrace: the lease of ${id} was lost, and nothing was changed\n`)
      },
    )
      .description(description)
      .argument('<queue>')
      .argument('<id>', "the message's id", wholeNumber(0, Number.MAX_SAFE_INTEGER))
      .argument('<lease>', 'the lease that the claim printed')
  settle('ack', 'Acknowledge a message: it is done.', (queue, held, _, call) => queue.ack([held], call))
  settle('return', 'Give back an unprocessed message: no attempt counts.', (queue, held, _, call) =>
    queue.giveBack([held], call),
  )
  settle('retry', 'Retry a message later.', (queue, held, flags, call) =>
    queue.retry([{ ...held, ...flags }], call),
  )
    .option('--delay-ms <ms>', "how long to wait (default: the message's backoff)", wholeNumber(0, maxMs))
    .option('--error <text>', 'what went wrong, kept with the message')
  settle('extend', 'Extend the lease of a message.', (queue, held, flags, call) =>
    queue.extend([held], { ...flags, ...call }),
  ).option(
    '--lease-ms <ms>',
    "how long the lease lasts from now on (default: the message's own time)",
    wholeNumber(1, 86_400_000),
  )
  settle('fail', 'Give up on a message: it becomes a dead letter.', (queue, held, { reason = '' }, call) =>
    queue.fail([{ ...held, reason }], call),
  ).requiredOption('--reason <text>', 'what went wrong, kept with the dead letter')
}
