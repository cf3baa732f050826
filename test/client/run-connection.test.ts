// How followRun uses a server that sends events.
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { followRun } from '../../src/client/live.ts'

interface Stream {
  after: string
  signal: AbortSignal
  body: ReadableStreamDefaultController<Uint8Array>
}

let streams: Stream[]
let polls: number

const answer = (next: number, values: string[] = [], run: object = {}, history = 'h') => ({
  ...{ state: 'running', endedAt: null, ...run },
  output: {
    ...{ next, hasMore: false, pauseMs: 50, history },
    parts: values.map((value) => ({ type: 'chunk', position: next, step: 's', value })),
  },
})

beforeEach(() => {
  ;[streams, polls] = [[], 0]
  vi.useFakeTimers()
  vi.stubGlobal('fetch', async (url: string, { headers, signal }: RequestInit) => {
    const after = url.split('=')[1]!
    if (!new Headers(headers).get('accept')!.includes('event-stream'))
      return (polls++, Response.json(answer(Number(after))))
    const events = new ReadableStream({
      start: (body) => void streams.push({ after, signal: signal!, body }),
    })
    return new Response(events, { headers: { 'content-type': 'text/event-stream; charset=utf-8' } })
  })
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

const pass = (ms = 100): Promise<unknown> => vi.advanceTimersByTimeAsync(ms)
const states = (): string[] =>
  streams.map(({ after, signal }) => `${after} ${signal.aborted ? 'closed' : 'open'}`)

/** Sends an event to the latest stream, a byte at a time. */
function send(value: object): Promise<unknown> {
  for (const byte of new TextEncoder().encode(`: open\n\ndata: ${JSON.stringify(value)}\n\n`))
    streams.at(-1)!.body.enqueue(Uint8Array.of(byte))
  return pass()
}

async function follow() {
  const chunks: unknown[] = []
  const stop = followRun({ url: '', token: 't', onChunk: (chunk) => chunks.push(chunk) })
  onTestFinished(stop)
  await pass()
  return { chunks, stop }
}

it('R19: gets chunks without further requests, continues where a stream broke, and closes it at the end', async () => {
  const { chunks } = await follow()
  await send(answer(1, ['é']))
  await send(answer(2, ['b']))
  streams[0]!.body.enqueue(new TextEncoder().encode('data: {"half'))
  streams[0]!.body.close()
  await pass(600)
  await send(answer(3, ['c'], { state: 'succeeded', endedAt: 'now' }))
  await pass(120_000)
  expect([chunks, polls, states()]).toEqual([['é', 'b', 'c'], 1, ['0 closed', '2 closed']])
})

it('D1: starts again after a failover, and repeats no chunk', async () => {
  const { chunks } = await follow()
  await send(answer(1, ['a']))
  await send(answer(1, [], {}, 'new'))
  await send(answer(1, ['a'], {}, 'new'))
  expect([chunks, states()]).toEqual([['a'], ['0 closed', '0 open']])
})

it('polls if a proxy holds the events back', async () => {
  await follow()
  await pass(10_000)
  expect([states(), polls > 2]).toEqual([['0 closed'], true])
})

it('keeps at most two streams open, and polls further runs', async () => {
  const pages = [await follow(), await follow(), await follow()]
  expect(states()).toEqual(['0 open', '0 open'])
  pages[0]!.stop()
  await pass(500)
  expect(states()).toEqual(['0 closed', '0 open', '0 open'])
})

it('opens a new stream on refresh, and closes it in a hidden tab', async () => {
  const { stop } = await follow()
  await send(answer(1, ['a']))
  stop.refresh()
  await pass()
  vi.stubGlobal('document', { hidden: true })
  await send(answer(1))
  await pass(60_000)
  expect(states()).toEqual(['0 closed', '1 closed'])
})
