import type { Command } from 'commander'
import type { StreamClient } from '../client/streams.ts'
import type { ReadEvent } from '../client/types.ts'
import { connect } from './connection.ts'
import { explainError } from './explain-error.ts'
import type { Cli, Io } from './io.ts'
import { list, position, wholeNumber } from './options.ts'
import { jsonLine, printable, timeOfDay } from './printable.ts'
import { createStyle, type Style } from './style.ts'

interface TailFlags {
  from?: 'start' | 'now' | number
  types?: string[]
  tenant?: string
  follow?: boolean
  count?: number
  json?: boolean
}

const examples = `
Examples:
  $ millrace tail orders                       new events only
  $ millrace tail orders --from start          all events, then new ones
  $ millrace tail orders --from 1200 --types 'order.*,refund.created'
  $ millrace tail orders --json | jq .data     one JSON object per line

On a terminal it follows the stream until Ctrl-C, even if the server restarts. To a
pipe, it prints the existing events and stops, unless you add --follow.`

/** Large enough to read a long stream from its start quickly. */
const pageSize = 500

/** `millrace tail <stream>` */
export function addTail(program: Command, cli: Cli): void {
  program
    .command('tail')
    .summary('print the events of a stream')
    .description('Prints the events of a stream: offset, time (UTC), type, key and data.')
    .argument('<stream>', 'the name of the stream')
    .option(
      '-f, --from <position>',
      'begin at start, now, or after an offset (default: now when following, else start)',
      position,
    )
    .option('-t, --types <types>', 'only these types, separated by commas, such as order.*', list)
    .option('--tenant <id>', 'only the events of this tenant')
    .option('--follow', 'wait for new events (default: on in a terminal)')
    .option('--no-follow', 'stop after the last event')
    .option('-n, --count <n>', 'stop after this many events', wholeNumber(1, Number.MAX_SAFE_INTEGER))
    .option('--json', 'print each event as a line of JSON')
    .addHelpText('after', examples)
    .action((stream: string, flags: TailFlags) => tail(cli.io, stream, flags))
}

async function tail(io: Io, name: string, flags: TailFlags): Promise<void> {
  const follows = flags.follow ?? io.stdout.isTTY
  const stream = connect(io).stream(name)
  try {
    await printEvents(io, flags, follows ? await following(io, stream, flags) : present(io, stream, flags))
  } catch (error) {
    // this command ends with Ctrl-C
    if (!io.signal.aborted) throw error
  }
}

async function printEvents(io: Io, flags: TailFlags, events: AsyncIterable<ReadEvent>): Promise<void> {
  const style = createStyle(io.stdout, io.env)
  const print = flags.json === true ? eventJson : (event: ReadEvent) => eventLine(event, style)
  let left = flags.count ?? Number.POSITIVE_INFINITY
  for await (const event of events) {
    if (io.signal.aborted) return
    io.stdout.write(`${print(event)}\n`)
    await io.stdout.drained()
    left -= 1
    if (left === 0) return
  }
}

function filterOf({ types, tenant }: TailFlags): Pick<TailFlags, 'types' | 'tenant'> {
  return { types, ...(tenant !== undefined && { tenant }) }
}

async function following(io: Io, stream: StreamClient, flags: TailFlags): Promise<AsyncIterable<ReadEvent>> {
  const { from = 'now' } = flags
  const after = from === 'now' ? await stream.head({ signal: io.signal }) : startOf(from)
  const style = createStyle(io.stderr, io.env)
  const say = (text: string): void => io.stderr.write(`${style.dim(text)}\n`)
  if (io.stderr.isTTY) {
    say(
      `Following ${stream.name} after offset ${after}${from === 'now' ? ' (--from start for all)' : ''}. Ctrl-C ends.`,
    )
  }
  return stream.follow({
    after,
    ...filterOf(flags),
    limit: pageSize,
    signal: io.signal,
    onInterrupted: (error) => say(`${explainError(error, io)}; trying again …`),
    onResumed: () => say('The server answers again.'),
  })
}

/** Yields the events that exist now, and then stops, even if the stream is busy. */
async function* present(
  io: Io,
  stream: StreamClient,
  flags: TailFlags,
): AsyncGenerator<ReadEvent, void, undefined> {
  const { from = 'start' } = flags
  const { signal } = io
  const end = await stream.head({ signal })
  // a customer's key doesn't see the stream itself, and gets opaque offsets, which have no order
  const exists = await stream.exists({ signal })
  let found = false
  let after = from === 'now' ? end : startOf(from)
  for (let more = true; more;) {
    const page = await stream.read({ after, ...filterOf(flags), limit: pageSize, signal })
    for (const event of page.events) {
      if (exists && event.offset > end) return
      found = true
      yield event
    }
    more = page.next !== after && (exists ? page.next < end : page.next !== page.horizon)
    after = page.next
  }
  if (!found && !exists) {
    io.stderr.write(`There is no stream ${stream.name}. Publish an event to create it.\n`)
  }
}

function startOf(from: 'start' | number): number {
  return from === 'start' ? 0 : from
}

function eventLine(event: ReadEvent, style: Style): string {
  const named = (['tenant', 'key'] as const).map((name) => {
    const value = event[name]
    return value === null ? '' : ` ${style.yellow(`${name}=${printable(value)}`)}`
  })
  const parts = [
    style.dim(String(event.offset).padStart(8)),
    style.dim(timeOfDay(event.publishedAt)),
    `${style.cyan(printable(event.type))}${named.join('')}`,
    printable(jsonLine(event.dataText)),
  ]
  return parts.join('  ')
}

function eventJson(event: ReadEvent): string {
  const { offset, type, key, tenant, headers, publishedAt, webhookId, dataText } = event
  const data = jsonLine(dataText)
  // with the original text, `publish` restores the line breaks
  const rest = JSON.stringify({
    headers,
    publishedAt,
    webhookId,
    ...(data !== dataText && { dataText }),
  }).slice(1)
  return `${JSON.stringify({ offset, type, key, tenant }).slice(0, -1)},"data":${data},${rest}`
}
