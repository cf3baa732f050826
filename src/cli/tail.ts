import type { Command } from 'commander'
import { arraySlices, objectSlices } from '../base/json/slices.ts'
import { errorOfAnswer } from '../client/answer-error.ts'
import { getEvents } from '../client/events.ts'
import { follow } from '../client/follow.ts'
import { createSend, segment } from '../client/request.ts'
import type { ReadEvent, ReadOptions } from '../client/types.ts'
import { connect, findServer } from './connection.ts'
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

type Stream = ReturnType<typeof openStream>

const examples = `
Examples:
  $ millrace tail orders                       new events only
  $ millrace tail orders --from start          all events, then new ones
  $ millrace tail orders --from 1200 --types 'order.*,refund.created'
  $ millrace tail orders --json | jq .data     one JSON object per line

On a terminal it follows the stream until Ctrl-C, even if the server restarts. To a
pipe, it prints the existing events and stops, unless you add --follow.`

/** Large enough to read a long stream from its start quickly. */
const pageSize = 1000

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
  const source = (flags.follow ?? io.stdout.isTTY) ? following : present
  const stream = openStream(io, name, flags)
  try {
    await printEvents(io, flags, source(io, stream, flags))
  } catch (error) {
    // this command ends with Ctrl-C
    if (!io.signal.aborted) throw error
  }
}

async function printEvents(io: Io, flags: TailFlags, pages: AsyncIterable<string[]>): Promise<void> {
  const style = createStyle(io.stdout, io.env)
  const print = flags.json === true ? eventJson : (event: string) => eventLine(event, style)
  let left = flags.count ?? Number.POSITIVE_INFINITY
  for await (const events of pages) {
    if (io.signal.aborted) return
    const lines = events.slice(0, left).map((event) => `${print(event)}\n`)
    io.stdout.write(lines.join(''))
    await io.stdout.drained()
    left -= lines.length
    if (left === 0) return
  }
}

/** Its pages have each event as JSON text, because parsing and writing it again would take most of the time. */
function openStream(io: Io, name: string, { types, tenant }: TailFlags) {
  const stream = connect(io).stream(name)
  const { url, key } = findServer(io.env, io.sources)
  const send = createSend({ url, key: key?.value ?? null, fetch: io.fetch })
  const path = `/v1/streams/${segment('stream', name)}/events`
  async function read(options: ReadOptions) {
    const answer = await getEvents(send, path, { ...options, types, tenant, limit: pageSize })
    const { events, next, horizon } = Object.fromEntries(objectSlices(answer.text, 'body'))
    if (events === undefined) throw errorOfAnswer(answer)
    return { events: arraySlices(events), next: Number(next), horizon: Number(horizon) }
  }
  return { ...stream, read }
}

async function* following(io: Io, stream: Stream, flags: TailFlags): AsyncGenerator<string[]> {
  const { from = 'now' } = flags
  const after = from === 'now' ? await stream.head({ signal: io.signal }) : startOf(from)
  const style = createStyle(io.stderr, io.env)
  const say = (text: string): void => io.stderr.write(`${style.dim(text)}\n`)
  if (io.stderr.isTTY) {
    say(
      `Following ${stream.name} after offset ${after}${from === 'now' ? ' (--from start for all)' : ''}. Ctrl-C ends.`,
    )
  }
  const events = follow(stream.read, {
    after,
    signal: io.signal,
    onInterrupted: (error) => say(`${explainError(error, io)}; trying again …`),
    onResumed: () => say('The server answers again.'),
  })
  for await (const event of events) yield [event]
}

/** Yields the events that exist now, a page at a time, and then stops, even if the stream is busy. */
async function* present(io: Io, stream: Stream, flags: TailFlags): AsyncGenerator<string[]> {
  const { from = 'start' } = flags
  const { signal } = io
  const end = await stream.head({ signal })
  // a customer's key doesn't see the stream itself, and gets opaque offsets, which have no order
  const exists = await stream.exists({ signal })
  let found = false
  let after = from === 'now' ? end : startOf(from)
  for (let more = true; more;) {
    const page = await stream.read({ after, signal })
    found ||= page.events.length > 0
    yield exists && page.next > end ? page.events.filter((text) => parsed(text).offset <= end) : page.events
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

const parsed = (text: string) => JSON.parse(text) as Omit<ReadEvent, 'publishedAt'> & { publishedAt: string }
const dataOf = (text: string): string => objectSlices(text, 'event').get('data')!

function eventLine(text: string, style: Style): string {
  const event = parsed(text)
  const named = (['tenant', 'key'] as const).map((name) => {
    const value = event[name]
    return value === null ? '' : ` ${style.yellow(`${name}=${printable(value)}`)}`
  })
  const parts = [
    style.dim(String(event.offset).padStart(8)),
    style.dim(timeOfDay(new Date(event.publishedAt))),
    `${style.cyan(printable(event.type))}${named.join('')}`,
    printable(jsonLine(dataOf(text))),
  ]
  return parts.join('  ')
}

function eventJson(text: string): string {
  const line = jsonLine(text)
  // with the original text, `publish` restores the line breaks
  return line === text ? line : `${line.slice(0, -1)},"dataText":${JSON.stringify(dataOf(text))}}`
}
