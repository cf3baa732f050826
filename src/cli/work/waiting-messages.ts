import type { Command } from 'commander'
import type { MessageChange, WaitingMessage } from '../../client/queues.ts'
import type { Cli } from '../io.ts'
import { oneOf, pair, wholeNumber } from '../options.ts'
import { jsonLine, shortError } from '../printable.ts'
import { cell, serverCommand, type Call } from '../server-command.ts'
import { checkJson } from '../check-json.ts'

interface UpdateFlags extends Omit<MessageChange, 'data' | 'dataText' | 'headers'> {
  data?: string
  header?: Record<string, string>
}

/** `millrace queues messages | update | cancel` */
export function addWaitingMessages(queues: Command, cli: Cli): void {
  serverCommand(queues, cli, 'messages <queue>', list)
    .description('Show the next messages, without claiming them.')
    .option(
      '--state <state>',
      'the state to list: ready, delayed, leased, blocked',
      oneOf('ready', 'delayed', 'leased', 'blocked'),
      'ready' as const,
    )
    .option('-n, --limit <n>', 'at most this many (default: 50)', wholeNumber(1, 100))
  const id = ['<id>', "the message's id", wholeNumber(0, Number.MAX_SAFE_INTEGER)] as const
  serverCommand(queues, cli, 'update', update)
    .description('Change a waiting message, or when it is due.')
    .argument('<queue>')
    .argument(...id)
    .option('--data <json>', 'its new data')
    .option('-t, --type <type>', 'its new type')
    .option('--header <name=value>', 'its new headers; may be repeated', pair)
    .option('--priority <n>', 'lower is claimed first', wholeNumber(-32_768, 32_767))
    .option(
      '--delay-ms <ms>',
      'a new delay from now, in milliseconds; 0: at once',
      wholeNumber(0, 366 * 86_400_000),
    )
    .option('--at <time>', 'when it is due, instead of --delay-ms, such as 2030-01-31T09:00:00Z')
  serverCommand(queues, cli, 'cancel', async (call: Call, queue: string, message: number) => {
    await call.client.queue(queue).cancel(message, call.options)
    call.done({ cancelled: true }, `cancelled ${message}`)
  })
    .description('Delete a waiting message.')
    .argument('<queue>')
    .argument(...id)
}

async function list(
  call: Call<{ state: WaitingMessage['state']; limit?: number }>,
  queue: string,
): Promise<void> {
  const { state, limit } = call.flags
  const messages = await call.client.queue(queue).peek(state, { limit, ...call.options })
  await call.list({
    page: async () => ({ messages, next: null }),
    items: (page) => page.messages,
    head: ['id', 'attempts', 'type', 'key', 'due', 'last error', 'data'],
    row: ({ id, attempts, maxAttempts, type, key, dueAt, lastError, dataText }) =>
      [id, `${attempts}/${maxAttempts}`, type, key, dueAt, shortError(lastError), jsonLine(dataText)].map(
        cell,
      ),
    none: `No message is ${state}.`,
  })
}

async function update(call: Call<UpdateFlags>, queue: string, id: number): Promise<void> {
  const { data, header, ...rest } = call.flags
  if (data !== undefined) checkJson(data, 'data')
  const change = { ...rest, headers: header, dataText: data }
  const changed = await call.client.queue(queue).update(id, change, call.options)
  call.done(
    changed,
    `changed ${id}: ${changed.state}${changed.dueAt === null ? '' : ` until ${changed.dueAt}`}`,
  )
}
