// `job.result`, in each place where an app runs.
import { setTimeout as pause } from 'node:timers/promises'
import { sql } from 'drizzle-orm'
import { describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { giveUp, type App, type Job } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { appWith } from '../../app/support/apps.ts'
import { uniqueName, useShop, ways } from '../steps/support/app-hosts.ts'
import { broken } from '../steps/support/manual-job.ts'
import { countServerStatements, trackServerStatements } from '../../support/server-statements.ts'
import { createTcpProxy } from '../../support/tcp-proxy.ts'

trackServerStatements()
const shop = useShop()

/** Its runs do what their data says. Those that are `held` first wait for the signal `go`. */
function declareQuote(app: App, name: string) {
  return app.job(name, { input: z.string(), maxAttempts: 2, backoff: { baseMs: 0 } }, async (run) => {
    if (run.data.startsWith('held')) await run.step.waitFor('go')
    if (run.data.endsWith('bad')) throw giveUp('no price')
    if (run.data === 'flaky' && run.attempt === 1) broken()
    return run.data === 'nothing' ? undefined : { price: run.data, at: new Date(0) }
  })
}

/** The job in a web process. With `start`, a second app works on it. */
async function openWeb(start?: (app: App) => Promise<void>, env: object = {}) {
  const name = uniqueName()
  const web = appWith({ DATABASE_URL: shop.url(), ...env }, { name })
  const quote = declareQuote(web, name)
  if (start !== undefined) {
    const worker = shop.create({ name })
    declareQuote(worker, name)
    await start(worker)
  }
  return { web, quote }
}

/** Never rejects, so a test can look at it later. */
const outcomeOf = (result: Promise<unknown>): Promise<unknown> => result.catch((error: unknown) => error)

/** From here on, only a wake ends these calls. */
async function untilMarked({ name }: Pick<Job, 'name'>, count = 1): Promise<void> {
  const marked = `select from millrace.messages m join millrace.queues q on q.id = m.queue_id where q.name = $1 and m.awaited`
  await expect.poll(async () => (await shop.query(marked, [name])).length).toBe(count)
}

const listeners = async (): Promise<number> =>
  (
    await shop.query(
      `select from pg_stat_activity where datname = current_database() and query ~ '^LISTEN |^select [^ ]*check_relay'`,
    )
  ).length

describe.each(Object.entries(ways))('in a web process beside %s', (_, start) => {
  it('R24: returns the result, also after a retry, and rejects for a failure or a cancellation', async () => {
    const { quote } = await openWeb(start)
    const runs = await quote.sendMany(
      ['flaky', 'nothing', 'held', 'held bad', 'held too'].map((data) => ({ data, dedupeKey: data })),
    )
    const early = await Promise.all([quote.result(runs[0]!.id), quote.result({ dedupeKey: 'nothing' })])
    expect(early).toEqual([{ price: 'flaky', at: '1970-01-01T00:00:00.000Z' }, undefined])
    expectTypeOf(early[0]).toEqualTypeOf<{ price: string; at: string } | undefined>()

    const outcomes = runs.slice(2).map(({ id }) => outcomeOf(quote.result(id)))
    await untilMarked(quote, 3)
    for (const dedupeKey of ['held', 'held bad']) await quote.signal({ dedupeKey }, 'go')
    await quote.cancel({ dedupeKey: 'held too' })
    expect(await Promise.all(outcomes)).toMatchObject([
      { price: 'held' },
      {
        code: 'RUN_FAILED',
        details: { job: quote.name, run: runs[3]!.id, state: 'failed' },
        cause: { message: 'no price' },
      },
      { code: 'RUN_FAILED', details: { state: 'cancelled' } },
    ])
  })

  it('R24: waits for the run that a committed event is about to start', async () => {
    const name = uniqueName()
    const declare = (app: App) => {
      const parcels = app.stream(name, { events: { weighed: z.string() } })
      const runOptions = ({ data }: { data: string }) => ({ dedupeKey: data })
      return { parcels, quote: app.job(name, { on: parcels.on('weighed'), runOptions }, ({ data }) => data) }
    }
    const web = shop.create({ name })
    const { parcels, quote } = declare(web)
    await parcels.publish({ type: 'weighed', data: 'a' })
    const outcomes = ['a', 'b'].map((dedupeKey) => outcomeOf(quote.result({ dedupeKey })))
    // it shares their statement, and no event can start a run with a given id
    await expect(quote.result(0)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    const worker = shop.create({ name })
    declare(worker)
    await start(worker)
    expect(await Promise.all(outcomes)).toMatchObject(['a', { code: 'NOT_FOUND' }])
  })
})

it('R24: a thousand calls share their statements, send none while they wait, and leave no connection', async () => {
  const { quote } = await openWeb()
  const counted = (await countServerStatements(shop.url()))!
  const runs = await quote.sendMany(Array.from({ length: 1_000 }, () => ({ data: 'a', tenant: 'acme' })))
  const warn = vi.spyOn(process, 'emitWarning')
  onTestFinished(() => warn.mockRestore())
  const { signal } = new AbortController()
  const outcomes = runs.map(({ id }) => outcomeOf(quote.result(id, { signal })))
  await untilMarked(quote, 1_000)
  await expect.poll(() => counted.reset().then(() => pause(200).then(counted.total))).toBe(0)
  expect(await listeners()).toBe(1)

  await quote.cancelAll({ tenant: 'acme' })
  expect(await Promise.all(outcomes)).toMatchObject(runs.map(({ id }) => ({ details: { run: id } })))
  expect(await counted.total()).toBeLessThan(30)
  expect(warn).not.toHaveBeenCalled()
  await expect.poll(listeners).toBe(0)
})

it('R24: only the end of a run that somebody waits for notifies', async () => {
  const { web, quote } = await openWeb()
  const session = await web.store.db.connectDirect()
  onTestFinished(() => session.close())
  const heard: string[] = []
  session.onNotification((_, payload) => void (payload.startsWith('ended') && heard.push(payload)))
  await session.execute('listen "millrace.wake"')
  const [other, awaited] = await quote.sendMany([{ data: 'a' }, { data: 'b' }])
  void outcomeOf(quote.result(awaited!.id))
  await untilMarked(quote)
  for (const run of [other!, awaited!]) await quote.cancel(run.id)
  await expect.poll(() => heard).toEqual([`ended r${awaited!.id}`])
})

it('R24: sees the end of a run that an open transaction had cancelled before the call', async () => {
  const { web, quote } = await openWeb()
  const [cancelled, other] = await quote.sendMany([{ data: 'a' }, { data: 'b' }])
  let outcome: Promise<unknown> | undefined
  await web.store.db.drizzle.transaction(async (tx) => {
    await quote.cancel(cancelled!.id, { tx })
    outcome = outcomeOf(quote.result(cancelled!.id))
    // its lock doesn't hold up the other calls
    void outcomeOf(quote.result(other!.id))
    await untilMarked(quote)
  })
  expect(await outcome).toMatchObject({ code: 'RUN_FAILED' })
})

it('R24: sees an end that came while the database was out of reach', async () => {
  const { hostname: host, port } = new URL(shop.url())
  const proxy = await createTcpProxy({ host, port: Number(port) })
  onTestFinished(() => proxy.close())
  const { quote } = await openWeb(undefined, { DATABASE_URL: proxy.through(shop.url()) })
  const { id } = await quote.send('a')
  const before = outcomeOf(quote.result(id))
  await untilMarked(quote)
  proxy.refuse()
  const during = outcomeOf(quote.result(id))
  await shop.query('select millrace.cancel_runs(array[$1::bigint], null, true)', [id])
  await proxy.waitForAccepted(proxy.accepted() + 4)
  proxy.heal()
  expect(await Promise.all([before, during])).toMatchObject([{ code: 'RUN_FAILED' }, { code: 'RUN_FAILED' }])
})

it('R24: a started app uses the LISTEN connection that it has, and calls outlast its workers', async () => {
  const { web, quote } = await openWeb()
  await web.start()
  await expect.poll(() => runtimeOf(web).running!.mode!()).toBe('listening')
  const before = await listeners()
  const { id } = await quote.send('held')
  const outcome = outcomeOf(quote.result(id))
  await untilMarked(quote)
  expect(await listeners()).toBe(before)
  await runtimeOf(web).stop()
  await web.start()
  await quote.signal(id, 'go')
  expect(await outcome).toMatchObject({ price: 'held' })
})

it('R24: polls in a serverless function, whose own drain runs the job, and in a process without LISTEN', async () => {
  const { web, quote } = await openWeb()
  const [env, background] = [{ DATABASE_URL: shop.url() }, [] as Promise<unknown>[]]
  runtimeOf(web).setHost(() => ({ env, waitUntil: (work) => void background.push(work) }))
  expect(await quote.result((await quote.send('flaky')).id)).toMatchObject({ price: 'flaky' })
  await Promise.all(background)

  const deaf = await openWeb(undefined, { MILLRACE_LISTEN: '0' })
  const { id } = await deaf.quote.send('a', { dedupeKey: 'k', dedupeMode: 'replace' })
  const [byKey, byId] = [outcomeOf(deaf.quote.result({ dedupeKey: 'k' })), outcomeOf(deaf.quote.result(0))]
  await byId
  await deaf.quote.send('b', { dedupeKey: 'k', dedupeMode: 'replace' })
  expect(await byKey).toMatchObject({ details: { run: id, state: 'cancelled' } })
})

it('ends with an abort, with `close`, or when the run is erased, and leaves the run alone', async () => {
  const { web, quote } = await openWeb()
  const runs = await quote.sendMany([{ data: 'a' }, { data: 'b', tenant: 'gone' }, { data: 'c' }])
  const stop = new AbortController()
  const [aborted, erased, closed] = runs.map(({ id }, at) =>
    outcomeOf(quote.result(id, { signal: at === 0 ? stop.signal : undefined })),
  )
  await untilMarked(quote, 3)
  stop.abort('enough')
  expect(await aborted).toMatchObject({ code: 'ABORTED', cause: 'enough' })
  await web.store.tenants.erase('gone')
  expect(await erased).toMatchObject({ code: expect.stringMatching(/NOT_FOUND|RUN_FAILED/) })
  await web.close()
  expect(await closed).toMatchObject({ code: 'STORE_CLOSED' })
  expect(await quote.get(runs[0]!.id)).toMatchObject({ state: 'queued' })
})

it("refuses what it can't wait for", async () => {
  const [{ web, quote }, other] = [await openWeb(), await openWeb()]
  const [queued, cancelled] = await other.quote.sendMany([{ data: 'a' }, { data: 'b' }])
  await other.quote.cancel(cancelled!.id)
  for (const run of [0, queued!.id, cancelled!.id, { dedupeKey: 'none' }])
    await expect(quote.result(run)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await web.store.db.drizzle.transaction(async (tx) => {
    const { id } = await quote.send('a', { tx })
    await expect(quote.result(id)).rejects.toThrow("hasn't committed")
  })
  const calls = [
    () => quote.result('1' as never),
    () => quote.result(1, { timeoutMs: 1 } as never),
    () => quote.result(1, { signal: 1 } as never),
    () => web.store.transaction((tx) => tx.execute(sql`select`).then(() => quote.result(1))),
  ]
  for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  await expect(quote.result(1, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' })
})

it('returns results that together are larger than a page', async () => {
  const app = shop.create()
  const large = app.job(uniqueName(), { input: z.string() }, ({ data }) => data.repeat(1_000_000))
  await app.start()
  const runs = await large.sendMany([...'abcde'].map((data) => ({ data })))
  await Promise.all(runs.map(({ id }) => large.result(id)))
  const results = await Promise.all([...runs, ...runs].map(({ id }) => large.result(id)))
  expect(results.map((text) => text[999_999]).join('')).toBe('abcdeabcde')
})
