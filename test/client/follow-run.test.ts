import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { followRun } from '../../src/client/live.ts'

const fetch = vi.fn<typeof globalThis.fetch>()
const options = { url: '/millrace', token: 't', onChange: vi.fn<() => void>(), onError: vi.fn<() => void>() }
const waiting = { state: 'waiting', endedAt: null }
const ended = { state: 'succeeded', endedAt: '2030-01-01T00:00:00.000Z' }

beforeEach(() => {
  vi.useFakeTimers()
  vi.stubGlobal('fetch', fetch)
  for (const mock of [fetch, options.onChange, options.onError]) mock.mockReset()
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** Answers with these runs, statuses or errors. The last one is repeated. */
function answer(...script: (object | number)[]): void {
  fetch.mockImplementation(async () => {
    const next = script.length > 1 ? script.shift() : script[0]
    if (next instanceof Error) throw next
    return typeof next === 'number' ? refusal(next) : Response.json(next)
  })
}

function refusal(status: number): Response {
  return Response.json({ code: 'REFUSED', detail: 'no' }, { status })
}

/** Counting timers would also count those that an earlier file of this process still sets. */
async function laterRequests(): Promise<number> {
  fetch.mockClear()
  await vi.advanceTimersByTimeAsync(120_000)
  return fetch.mock.calls.length
}

it('reports each change once, outlasts an outage and an expired token, and stops at the end', async () => {
  answer(waiting, new Error('offline'), 503, waiting, 401, ended)
  const tokens = ['first', 'second']
  followRun({ ...options, token: async () => tokens.shift()! })
  await vi.advanceTimersByTimeAsync(60_000)
  expect(options.onChange.mock.calls).toEqual([[waiting], [ended]])
  expect(fetch.mock.calls.slice(5)).toMatchObject([
    ['/millrace/v1/run', { headers: { authorization: 'Bearer second' } }],
  ])
})

it("renews its token if a proxy has replaced the text of Millrace's 401", async () => {
  answer(ended)
  fetch.mockResolvedValueOnce(Response.json(waiting)).mockResolvedValueOnce(new Response('', { status: 401 }))
  const tokens = ['first', 'second']
  followRun({ ...options, token: async () => tokens.shift()! })
  await vi.advanceTimersByTimeAsync(60_000)
  expect(fetch.mock.lastCall).toMatchObject([
    '/millrace/v1/run',
    { headers: { authorization: 'Bearer second' } },
  ])
})

it.each([401, 404])('gives up on a lasting %i, and says so', async (status) => {
  answer(waiting, status)
  followRun(options)
  await vi.advanceTimersByTimeAsync(60_000)
  expect(options.onError).toHaveBeenCalledOnce()
  expect(await laterRequests()).toBe(0)
})

it.each([
  [404, '<h1>Not found</h1>'],
  [404, '{"code":"NOT_FOUND","message":"no such function"}'],
  [401, 'Sign in'],
  [403, ''],
  [200, '<!doctype html>'],
  [200, '{"maintenance":true}'],
])("outlasts a proxy's %i with %s, and only says so if it lasts", async (status, body) => {
  followRun(options)
  fetch.mockImplementation(async () => new Response(body, { status }))
  await vi.advanceTimersByTimeAsync(9_000)
  expect(options.onError).not.toHaveBeenCalled()
  await vi.advanceTimersByTimeAsync(60_000)
  answer(ended)
  await vi.advanceTimersByTimeAsync(60_000)
  expect(options.onError.mock.calls).toMatchObject([[{ message: expect.stringContaining('/millrace') }]])
  expect(options.onChange.mock.calls).toEqual([[ended]])
})

it.each([
  [404, 1],
  [200, 0],
  [502, 0],
])('after its first answer, reports a lasting %i %i times, and then the run again', async (status, times) => {
  fetch.mockImplementation(async () => new Response('<!doctype html>', { status }))
  fetch.mockResolvedValueOnce(Response.json(waiting))
  const stop = followRun(options)
  await vi.advanceTimersByTimeAsync(60_000)
  answer(waiting)
  await vi.advanceTimersByTimeAsync(60_000)
  stop()
  expect(options.onError).toHaveBeenCalledTimes(times)
  expect(options.onChange).toHaveBeenCalledTimes(1 + times)
})

it('sends nothing while the tab is hidden, slows down while the run waits, and can be stopped', async () => {
  answer(waiting)
  vi.stubGlobal('document', { hidden: true })
  const stop = followRun(options)
  await vi.advanceTimersByTimeAsync(5_000)
  expect(fetch).not.toHaveBeenCalled()
  vi.stubGlobal('document', { hidden: false })
  await vi.advanceTimersByTimeAsync(60_000)
  fetch.mockClear()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(fetch).toHaveBeenCalledTimes(6)
  stop()
  expect(await laterRequests()).toBe(0)
})

const chunk = (position: number, value: string) => ({ type: 'chunk', position, step: 's', value })
const withOutput = (run: object, next: number, parts: object[] = [], hasMore = false) => ({
  ...run,
  output: { parts, next, hasMore, pauseMs: 50 },
})
const running = { state: 'running', endedAt: null }

it('R19: continues the output where a connection broke, and reports the end after the last chunk', async () => {
  const restart = { type: 'restart', position: 1, step: 's', from: 0 }
  answer(
    withOutput(running, 2, [restart, chunk(2, 'a')]),
    new Error('offline'),
    withOutput(ended, 3, [chunk(3, 'b')], true),
    withOutput(ended, 4, [chunk(4, 'c')]),
  )
  const calls: unknown[] = []
  const note = (value: unknown): void => void calls.push(value)
  followRun({ ...options, onChange: note, onChunk: note, onRestart: note })
  await vi.advanceTimersByTimeAsync(60_000)
  expect(calls).toEqual(['a', running, 'b', 'c', ended])
  expect(fetch.mock.calls.map(([url]) => String(url).split('=')[1])).toEqual(['0', '2', '2', '3'])
})

it.each([
  ['withdraws chunks that differ', 'We refund you', ['You owe', '', 'We refund you']],
  ['withdraws chunks that are gone', 'You', ['You owe', '', 'You']],
  ['repeats nothing if none is lost', 'You owe nothing', ['You owe', 'You owe nothing']],
])('D1: after a failover, %s', async (_, text, expected) => {
  const page = (history: string, run: object, words: string, after: number) => {
    const parts = words.split(' ').map((word, index) => chunk(index + 1, word))
    return { ...run, output: { ...withOutput(run, parts.length, parts.slice(after)).output, history } }
  }
  answer(page('old', running, 'You owe', 0), page('new', ended, text, 2), page('new', ended, text, 0))
  const shown: string[] = []
  followRun({ ...options, onOutput: (chunks) => void shown.push(chunks.join(' ')) })
  await vi.advanceTimersByTimeAsync(60_000)
  expect(shown).toEqual(expected)
})

it.each([
  [running, 30],
  [waiting, 6],
])(
  'polls as fast as the server says while chunks come, and as slowly as ever without them: %o',
  async (run, idle) => {
    answer(withOutput(run, 1, [chunk(1, 'a')]))
    const stop = followRun({ ...options, onOutput() {} })
    await vi.advanceTimersByTimeAsync(1_000)
    expect(fetch).toHaveBeenCalledTimes(21)
    answer(withOutput(run, 1))
    await vi.advanceTimersByTimeAsync(60_000)
    fetch.mockClear()
    await vi.advanceTimersByTimeAsync(60_000)
    expect(fetch).toHaveBeenCalledTimes(idle)
    stop()
  },
)

it('looks at once on refresh, then soon again, and slows down as before', async () => {
  answer(waiting)
  const stop = followRun(options)
  await vi.advanceTimersByTimeAsync(60_000)
  fetch.mockClear()
  stop.refresh()
  stop.refresh()
  await vi.advanceTimersByTimeAsync(0)
  expect(fetch).toHaveBeenCalledTimes(1)
  await vi.advanceTimersByTimeAsync(1_000)
  expect(fetch).toHaveBeenCalledTimes(4)
  await vi.advanceTimersByTimeAsync(60_000)
  fetch.mockClear()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(fetch).toHaveBeenCalledTimes(6)
  stop()
  stop.refresh()
  expect(await laterRequests()).toBe(0)
})

it('aborts a request that hangs: on refresh, after 30 seconds, and when it is stopped', async () => {
  fetch.mockImplementation(
    (_, init) => new Promise((_, reject) => init!.signal!.addEventListener('abort', reject)),
  )
  const aborted = (): boolean[] => fetch.mock.calls.map(([, init]) => init!.signal!.aborted)
  const stop = followRun(options)
  stop.refresh()
  await vi.advanceTimersByTimeAsync(0)
  expect(aborted()).toEqual([true, false])
  await vi.advanceTimersByTimeAsync(31_000)
  expect(aborted()).toEqual([true, true, false])
  stop()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(aborted()).toEqual([true, true, true])
})

it('R19: repeats no chunk if a callback refreshes, and follows a retry after the end', async () => {
  const failed = { ...ended, state: 'failed' }
  answer(withOutput(running, 1, [chunk(1, 'a')]), withOutput(failed, 1), withOutput(ended, 1))
  const stop = followRun({ ...options, onChunk: () => stop.refresh() })
  await vi.advanceTimersByTimeAsync(60_000)
  stop.refresh()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(fetch.mock.calls.map(([url]) => String(url).split('=')[1])).toEqual(['0', '1', '1'])
  expect(options.onChange.mock.calls).toEqual([[failed], [ended]])
})

function acceptOnlyRunTokens(status: number): void {
  fetch.mockImplementation(async (_url, init) =>
    new Headers(init?.headers).get('authorization') === 'Bearer mr_run_a.b'
      ? Response.json(ended)
      : refusal(status),
  )
}

it.each([
  ['a page of several lines', '<!doctype html>\n<title>Sign in</title>'],
  ['a page that is too long for a header', `<!doctype html>${'x'.repeat(20_000)}`],
  ['one word', 'Forbidden'],
  ['nothing', undefined as never],
])('says so if it keeps fetching %s as its token, and fetches again', async (_, wrong) => {
  acceptOnlyRunTokens(401)
  let token = wrong
  followRun({ ...options, token: async () => token })
  await vi.advanceTimersByTimeAsync(60_000)
  token = 'mr_run_a.b'
  await vi.advanceTimersByTimeAsync(60_000)
  expect(options.onError.mock.calls).toMatchObject([
    [{ message: expect.stringContaining('something other') }],
  ])
  expect(options.onChange.mock.calls).toEqual([[ended]])
})

it("says so if it gets a stream's token, and asks for another on refresh", async () => {
  acceptOnlyRunTokens(403)
  const tokens = ['mr_token_a.b', 'mr_run_a.b']
  const { refresh } = followRun({ ...options, token: async () => tokens.shift()! })
  await vi.advanceTimersByTimeAsync(60_000)
  expect(options.onError.mock.calls).toMatchObject([
    [{ message: expect.stringContaining('something other') }],
  ])
  refresh()
  await vi.advanceTimersByTimeAsync(60_000)
  expect(options.onChange.mock.calls).toEqual([[ended]])
})

it('asks again for a token that never comes', async () => {
  answer(ended)
  const tokens = [new Promise<string>(() => {}), 'second']
  followRun({ ...options, token: async () => tokens.shift()! })
  await vi.advanceTimersByTimeAsync(60_000)
  expect(options.onChange.mock.calls).toEqual([[ended]])
})
