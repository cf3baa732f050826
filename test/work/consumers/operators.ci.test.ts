// What operators see of the consumers of an app, and what they do to them: over HTTP, and with the command.
import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { measureJobs } from '../../../src/admin/health/run-metrics.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { appWith } from '../../app/support/apps.ts'
import { envOf, run, type CommandOptions } from '../../cli/support/run.ts'
import type { Shop } from '../steps/support/app-hosts.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { openLedger } from './support/ledger.ts'

let server: ApiServer
let root: Client
beforeAll(async () => {
  server = await startApiServer()
  root = createClient({ url: server.url, key: server.rootKey })
})
afterAll(() => server.close())

const envOfApp = () => ({ DATABASE_URL: server.databaseUrl, MILLRACE_ROOT_KEY: server.rootKey })
const shop: Shop = {
  url: () => server.databaseUrl,
  create: (options) => appWith(envOfApp(), options),
  query: (text) => runQuery(server.db, sql.raw(text)),
}
const cli = (args: string, options: CommandOptions = {}) =>
  run(args.split(' '), { env: { ...envOf(server), DATABASE_URL: server.databaseUrl }, ...options })
const refusal = (code: string) => ({ code })

/** Its consumer fails at negative amounts, and then waits for an hour. */
function open(options = {}) {
  function before(amounts: number[]): void {
    if (amounts.some((amount) => amount < 0)) throw new Error('cannot book that')
  }
  return openLedger(shop, { maxAttempts: 1, backoff: { baseMs: 3_600_000 }, before, ...options })
}

async function openBlocked(...amounts: number[]) {
  const ledger = await open()
  const offsets = await ledger.pay(...amounts)
  const blockedAt = (offset: number | undefined) =>
    expect.poll(async () => (await ledger.info()).managed?.failure?.offset).toBe(offset)
  await ledger.app.start()
  await blockedAt(offsets[amounts.findIndex((amount) => amount < 0)])
  return { ...ledger, offsets, blockedAt }
}

/** The lines of `doctor` about it. */
async function diagnose(name: string): Promise<string[]> {
  const lines = (await cli('doctor --json')).out.split('\n').filter((line) => line.includes(name))
  return lines.map((line) => (JSON.parse(line) as { text: string }).text)
}

function clientOf(app: { fetch(request: Request): Promise<Response> }): Client {
  return createClient({
    url: 'http://app.test/millrace',
    key: server.rootKey,
    fetch: (url, init) => app.fetch(new Request(url, init)),
  })
}

describe('millrace consumers', () => {
  it('C3: lists the event that blocks, and skips no other', async () => {
    const { name, offsets, rows, expectRows } = await openBlocked(1, -2, 3)
    expect((await cli(`consumers list ${name}`)).out).toContain(`fails at ${offsets[1]}: `)
    const skip = (offset: unknown, consumer = name) => cli(`consumers skip ${name} ${consumer} ${offset}`)
    const failed = (text: string) => ({ code: 1, err: expect.stringContaining(text) })
    expect(await skip(offsets[2])).toMatchObject(failed(`the event ${offsets[1]} blocks`))
    expect(await skip(offsets[1], 'other')).toMatchObject(failed('has no consumer "other"'))
    expect(await rows()).toEqual([1])
    expect(await skip(offsets[1])).toMatchObject({ code: 0, out: expect.stringContaining('has skipped') })
    await expectRows([1, 3])
    expect(await skip(offsets[1])).toMatchObject(failed('no event blocks'))
    expect((await cli(`consumers list ${name}`)).out).toContain('run by an app')
  })

  it('C3: no longer shows a skipped event as failing, also while no app runs', async () => {
    const { app, name, offsets } = await openBlocked(-1)
    await app.close()
    await cli(`consumers skip ${name} ${name} ${offsets[0]}`)
    expect((await root.stream(name).info()).consumers).toMatchObject([
      { offset: offsets[0], managed: { failure: null, nextAttemptAt: null } },
    ])
  })

  it('C3: shows the next attempt, and tries now', async () => {
    const { name, batches, info } = await openBlocked(-1)
    const { nextAttemptAt } = (await info()).managed!
    expect((await cli(`consumers list ${name}`)).out).toContain(
      `next attempt at ${nextAttemptAt!.slice(0, 19)}`,
    )
    expect(await diagnose(name)).toEqual([expect.stringContaining(`consumers retry ${name} ${name}`)])
    expect((await cli(`consumers retry ${name} ${name}`)).out).toContain('tries again now')
    await expect.poll(() => batches).toEqual([[-1], [-1]])
    expect((await cli(`consumers retry ${name} other`)).err).toContain('no current deployment declares')
  })

  it('C3: blames no event for a failure without one, and advises no skip', async () => {
    const { app, name, consumer, pay, info } = await open({
      reset: () => Promise.reject(new Error('disk full')),
    })
    await pay(1)
    await consumer.rebuild()
    await app.start()
    await expect.poll(async () => (await info()).managed!.failure?.offset).toBe(null)
    const [line] = await diagnose(name)
    expect(line).toMatch(/is held up since .*disk full\. No event is at fault/)
    expect(line).not.toContain('skip')
    expect((await cli(`consumers list ${name}`)).out).toContain('held up: disk full')
  })

  it('C4: says what a rebuild repeats', async () => {
    const { name, stream, pay } = await open()
    await pay(1, 2)
    await stream.publish({ type: 'noted', data: 'not for it' })
    expect((await cli(`consumers rebuild ${name} ${name}`)).out).toMatch(
      /again for 2 events.*isReplay.*skipped/s,
    )
  })

  it('C3: skips nothing if the consumer has moved since the command looked', async () => {
    const { name, stream, offsets, rows, blockedAt, info } = await openBlocked(1, -2, -3, 4)
    await stream.consumer(name).seek(offsets[1]!)
    await blockedAt(offsets[2])
    // the skip of the second bad event would now pass the first one too
    const racing: typeof fetch = async (url, init) => {
      if (init?.method === 'PUT') await stream.consumer(name).seek(offsets[0]!)
      return fetch(url, init)
    }
    const { code, err } = await cli(`consumers skip ${name} ${name} ${offsets[2]}`, { fetch: racing })
    expect({ code, err }).toEqual({ code: 1, err: expect.stringContaining('CONFLICT') })
    await blockedAt(offsets[1])
    expect([await rows(), (await info()).offset]).toEqual([[1], offsets[0]])
  })

  it('C4: rebuilds, and after a trim only with --force', async () => {
    const { app, name, stream, consumer, pay, batches, rows } = await open()
    const offsets = await pay(1, 2, 3)
    const rebuild = (flags = '') => cli(`consumers rebuild ${name} ${name} --json${flags}`)
    expect(JSON.parse((await rebuild()).out)).toEqual({ offset: offsets[2] })
    expect((await cli(`consumers list ${name}`)).out).toContain('rebuilding, 0%')
    await app.start()
    await consumer.reached(offsets[2]!)
    await root.stream(name).trim(offsets[0]!)
    expect(await rebuild()).toMatchObject({ code: 1, err: expect.stringContaining('is gone') })
    expect(await rebuild(' --force')).toMatchObject({
      code: 0,
      err: expect.stringContaining('is incomplete'),
    })
    await consumer.reached(offsets[2]!)
    expect([await rows(), batches.flat()]).toEqual([
      [2, 3],
      [1, 2, 3, 2, 3],
    ])
    await stream.consumer('loop').save(0)
    expect((await cli(`consumers rebuild ${name} loop`)).err).toContain('no current deployment declares')
  })

  it('deletes a consumer only once the app is deployed without it, and then nothing names it', async () => {
    const { app, name } = await openBlocked(-1)
    const remove = () => cli(`consumers delete ${name} ${name}`)
    expect(await remove()).toMatchObject({ code: 1, err: expect.stringContaining('without it first') })
    await app.close()
    const next = shop.create({ name })
    next.job('other', {}, () => {})
    await next.start()
    expect((await root.stream(name).info()).consumers).toMatchObject([{ name, managed: null }])
    expect(await diagnose(`${name}.consumer`)).toEqual([])
    expect(JSON.stringify([await root.overview(), await root.jobs()])).not.toContain(`${name}.consumer`)
    expect(await remove()).toMatchObject({ code: 0 })
  })
})

describe('over HTTP', () => {
  const withKey = async (key: Omit<Parameters<Client['keys']['create']>[0], 'name'>) =>
    createClient({ url: server.url, key: (await root.keys.create({ name: 'k', ...key })).key })

  it('a key without `manage` only moves loops of its own', async () => {
    const { name, pay, info } = await open()
    const [offset] = (await pay(1)) as [number]
    const stream = (await withKey({ scopes: ['read', 'publish'] })).stream(name)
    const managed = stream.consumer(name)
    for (const move of [
      () => managed.save(offset),
      () => managed.save(offset, { from: 0 }),
      () => managed.seek(offset),
      () => managed.delete(),
      () => managed.rebuild(),
      () => managed.retry(),
    ])
      await expect(move()).rejects.toMatchObject(refusal('FORBIDDEN'))
    expect(await info()).toMatchObject({ offset: 0, managed: { rebuilt: null } })
    const own = stream.consumer('loop')
    const moves = [await own.save(offset, { from: 0 }), await own.seek(0), await own.save(offset)]
    expect([...moves, await own.delete()]).toEqual([offset, 0, offset, true])
  })

  it("a tenant's key has a consumer of its own under the same name, and rebuilds nothing", async () => {
    const { name, stream, info } = await open()
    await stream.publish({ type: 'paid', tenant: 'acme', data: 1 })
    const own = (await withKey({ tenant: 'acme', streams: [name], scopes: ['read', 'manage'] }))
      .stream(name)
      .consumer(name)
    const { next } = await own.read()
    expect(await own.save(next)).toBe(next)
    await expect(own.rebuild()).rejects.toMatchObject(refusal('NOT_FOUND'))
    expect(await own.delete()).toBe(true)
    expect(await info()).toMatchObject({ offset: 0, managed: { rebuilt: null } })
  })

  it('C4: refuses to rebuild without a `reset`, and says when force would help', async () => {
    const rebuild = (name: string, force?: unknown) =>
      root
        .stream(name)
        .consumer(name)
        .rebuild({ force: force as boolean })
    const [plain, trimmed] = [await open({ reset: undefined }), await open()]
    await plain.pay(1)
    await root.stream(trimmed.name).trim((await trimmed.pay(1))[0]!)
    const noReset = await rebuild(plain.name, true).catch((error) => error)
    expect([noReset.code, noReset.details?.field]).toEqual(['CONFLICT', undefined])
    await expect(rebuild(trimmed.name)).rejects.toMatchObject({
      code: 'CONFLICT',
      details: { field: 'force' },
    })
    await expect(rebuild(trimmed.name, 'yes')).rejects.toMatchObject(refusal('INVALID_INPUT'))
    await expect(rebuild('nowhere')).rejects.toMatchObject(refusal('NOT_FOUND'))
  })

  it('N5: a retry, a skip, a seek and a rebuild wake a serverless app, and the save of a loop does not', async () => {
    const { app, name, pay, rows, batches } = await open()
    const [env, left] = [envOfApp(), [] as Promise<unknown>[]]
    runtimeOf(app).setHost(() => ({ env, waitUntil: (work) => void left.push(work) }))
    async function settled(): Promise<unknown[]> {
      while (left.length > 0) await Promise.all(left.splice(0))
      return rows()
    }
    onTestFinished(async () => void (await settled()))
    const offsets = await pay(-1, 2, 3)
    expect(await settled()).toEqual([])
    const stream = clientOf(app).stream(name)
    batches.length = 0
    await stream.consumer(name).retry()
    expect([await settled(), batches]).toEqual([[], [[-1]]])
    await stream.consumer(name).save(offsets[0]!, { from: 0 })
    expect(await settled()).toEqual([2, 3])
    await stream.consumer(name).seek(offsets[1]!)
    expect(await settled()).toEqual([2, 3, 3])
    await stream.consumer(name).rebuild()
    expect(await settled()).toEqual([])

    // any drain would now find work
    await root.stream(name).consumer(name).seek(offsets[0]!)
    batches.length = 0
    await stream.consumer('loop').save(offsets[0]!)
    expect([await settled(), batches]).toEqual([[], []])
  })
})

describe('the lists', () => {
  it('C3: name the event that blocks a consumer, and show no job', async () => {
    const { app, name, offsets } = await openBlocked(1, -2)
    const job = `${name}.consumer`
    const named = expect.stringMatching(
      `at the event ${offsets[1]} .*cannot book that.*skip ${name} ${name} ${offsets[1]}`,
    )
    expect(await diagnose(name)).toEqual([named])
    const deployed = await app.fetch(
      new Request('http://app.test/millrace/v1/doctor', {
        headers: { authorization: `Bearer ${server.rootKey}` },
      }),
    )
    const { findings } = (await deployed.json()) as { findings: { text: string }[] }
    expect(findings.map(({ text }) => text).filter((text) => text.includes(name))).toEqual([named])
    const overview = await root.overview()
    expect(overview.readerProblems).toContainEqual(expect.objectContaining({ name, isManaged: true }))
    expect(overview.runs).toEqual({ ready: 0, leased: 0, dead: 0 })
    const lists = [
      overview.failingQueues,
      await root.jobs(),
      await root.runs({ contains: 'null' }),
      await measureJobs(server.db),
    ]
    expect(JSON.stringify(lists)).not.toContain(job)
    for (const client of [root, clientOf(app)]) {
      await expect(client.job(job).stats()).rejects.toMatchObject(refusal('NOT_FOUND'))
      await expect(client.job(job).start({ data: 1, unchecked: true })).rejects.toMatchObject(
        refusal('NOT_FOUND'),
      )
    }
  })

  it('O1, O2: lead to the queue of a consumer that nobody runs, and say how to get it going', async () => {
    const { app, name, pay } = await open()
    const queue = `${name}.consumer`
    await pay(1)
    await app.start({ jobs: [] })
    await shop.query(`update millrace.messages set sent_at = now() - interval '1000 hours'
      where queue_id = (select id from millrace.queues where name = '${queue}')`)
    const { stalled, stuck } = await root.overview()
    expect(stalled.oldest).toMatchObject([{ kind: 'queue', name: queue, isJob: false, cause: 'no-worker' }])
    expect(stalled.oldest[0]!.advice).toContain('for this consumer')
    expect(stuck).toMatchObject([
      { kind: 'queue', name: queue, advice: expect.stringMatching(/^Start the app/) },
    ])
    expect(await diagnose(name)).toEqual([
      expect.stringMatching(/^stalled: queue .*No process runs it/),
      expect.stringContaining('deploy the app without it'),
    ])
    await root.queue(queue).configure({ paused: true })
    expect((await root.stream(name).info()).consumers).toMatchObject([{ stopped: 'paused' }])
    expect(await diagnose(name)).toEqual([
      expect.stringMatching(/queues resume [^ ]+\. If the consumer is retired/),
    ])
  })
})
