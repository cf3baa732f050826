import { readFileSync } from 'node:fs'
import type { WorkerOptions } from 'miniflare'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { behindTls } from '../../support/behind-tls.ts'
import { databaseRoutes } from '../../support/database-routes.ts'
import type { TestDatabase } from '../../support/database.ts'
import { appSettings, doMainJob, mainJobDone } from '../../support/main-job.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startReceiver } from '../../support/receiver.ts'
import { createTcpProxy } from '../../support/tcp-proxy.ts'
import { createAuthority, hasOpenssl } from '../../webhooks/support/certificates.ts'
import { startWorkerd } from './support/workerd.ts'

const queue = {
  queueProducers: { MILLRACE_QUEUE: 'wakes' },
  queueConsumers: { wakes: { maxBatchTimeout: 0 } },
}
const headers = { authorization: `Bearer ${appSettings.MILLRACE_ROOT_KEY}` }

let database: TestDatabase
beforeEach(async () => {
  database = await createMigratedDatabase()
})
afterEach(() => database.drop())

async function startExample(settings: Record<string, string>, options: Partial<WorkerOptions> = {}) {
  const worker = await startWorkerd({
    entry: 'examples/queue-handler/worker.ts',
    bindings: { ...appSettings, ...settings },
    options,
  })
  onTestFinished(() => worker.close())
  const { origin } = await worker.miniflare.ready
  const client = createClient({ url: `${origin}/millrace`, key: appSettings.MILLRACE_ROOT_KEY })
  return { worker, origin, client }
}

describe.each(databaseRoutes)('a Worker %s', (_name, route) => {
  it.each([
    ['waitUntil', {}],
    ['its queue', queue],
  ])('W1, Q2: delivers a webhook and a job in %s', async (_how, options) => {
    const { origin } = await startExample(await route(database.url), options)
    expect(await doMainJob(origin, '/signup')).toMatchObject(mainJobDone)
  })
})

it('W1, Q2: a Worker delivers a webhook and a job with only a Hyperdrive binding', async () => {
  const { origin } = await startExample({}, { hyperdrives: { HYPERDRIVE: database.url } })
  expect(await doMainJob(origin, '/signup')).toMatchObject(mainJobDone)
})

describe('a Worker over TCP', () => {
  async function startCounted() {
    const { hostname, port } = new URL(database.url)
    const proxy = await createTcpProxy({ host: hostname, port: Number(port) })
    onTestFinished(() => proxy.close())
    const store = createMillrace({ db: createNodePostgresDb({ url: database.url }), listen: false })
    onTestFinished(() => store.close())
    // nobody consumes the queue, so only the test starts invocations
    return {
      proxy,
      store,
      ...(await startExample(
        { DATABASE_URL: proxy.through(database.url) },
        { queueProducers: queue.queueProducers },
      )),
    }
  }

  it('S1: gives concurrent requests a connection each, a cron run at most two, and closes them', async () => {
    const { proxy, client, worker } = await startCounted()
    const receiver = await startReceiver()
    onTestFinished(() => receiver.close())
    await client.webhooks.create({ stream: 'orders', url: receiver.url, allTenants: true })
    const before = proxy.accepted()
    await Promise.all(
      Array.from({ length: 8 }, (_, data) => client.stream('orders').publish({ type: 'a', data })),
    )
    expect(proxy.accepted() - before).toBe(8)
    await worker.cron()
    expect(receiver.requests).toHaveLength(8)
    expect(proxy.accepted() - before).toBeLessThanOrEqual(10)
    await expect.poll(() => proxy.connections()).toBe(0)
  })

  it('S7: streams events after its handler has returned, also after a lost connection', async () => {
    const { proxy, store, origin } = await startCounted()
    await store.stream('orders').publish({ type: 'first', data: 1 })
    const response = await fetch(`${origin}/millrace/v1/streams/orders/events?after=0`, {
      headers: { ...headers, accept: 'text/event-stream' },
    })
    let seen = ''
    response
      .body!.pipeThrough(new TextDecoderStream())
      .pipeTo(new WritableStream({ write: (text) => void (seen += text) }))
      .catch(() => {})
    await expect.poll(() => seen).toContain('first')
    proxy.cut()
    await store.stream('orders').publish({ type: 'second', data: 2 })
    await expect.poll(() => seen, { timeout: 30_000 }).toContain('second')
  })

  it('S1: pages get their events, and end with their keys, after the request that polled for them has ended', async () => {
    const { proxy, store, origin, client } = await startCounted()
    const publish = (tenant: string, type: string) =>
      store.stream('orders').publish({ type, tenant, data: 1 })
    async function openPage(tenant: string) {
      const { token } = await client.createToken({ stream: 'orders', tenant })
      const closed = new AbortController()
      onTestFinished(() => closed.abort())
      const response = await fetch(`${origin}/millrace/v1/streams/orders/events?token=${token}`, {
        headers: { accept: 'text/event-stream' },
        signal: closed.signal,
      })
      const page = { seen: '', hasEnded: false, close: () => closed.abort() }
      response
        .body!.pipeThrough(new TextDecoderStream())
        .pipeTo(new WritableStream({ write: (text) => void (page.seen += text) }))
        .then(() => (page.hasEnded = true))
        .catch(() => {})
      return page
    }
    // a long poll is the first to poll, and ends with its event
    const polling = client.stream('orders').read({ tenant: 'first', waitSeconds: 30 })
    await expect.poll(() => proxy.accepted()).toBeGreaterThanOrEqual(1)
    const pages: Awaited<ReturnType<typeof openPage>>[] = []
    for (let at = 0; at < 12; at++) pages.push(await openPage(`t${at}`))
    await publish('first', 'one')
    await polling
    for (const page of pages.splice(0, 2)) page.close()
    for (let at = 2; at < 12; at++) await publish(`t${at}`, `for-${at}`)
    const types = () =>
      pages.map(({ seen }) => Array.from(seen.matchAll(/for-(\d+)/g), ([, at]) => Number(at)))
    await expect.poll(types).toEqual(pages.map((_, at) => [at + 2]))

    await store.db.drizzle.execute(`delete from millrace.api_keys where tenant = 't2'`)
    await expect.poll(() => pages.map(({ hasEnded }) => hasEnded)).toEqual(pages.map((_, at) => at === 0))
  })

  it('answers 503 while the database is away, and recovers', async () => {
    const { proxy, origin } = await startCounted()
    const status = async () => (await fetch(`${origin}/millrace/v1/streams`, { headers })).status
    proxy.refuse()
    expect(await status()).toBe(503)
    proxy.heal()
    expect(await status()).toBe(200)
  })
})

it('a Worker with sslmode=prefer reaches a private server without TLS', async () => {
  const { origin } = await startExample({ DATABASE_URL: `${database.url}?sslmode=prefer` })
  expect(await doMainJob(origin, '/signup')).toMatchObject(mainJobDone)
})

it.runIf(hasOpenssl)('a Worker connects with TLS, but only to a certificate that it trusts', async () => {
  const authority = createAuthority()
  onTestFinished(() => authority.remove())
  let certificate = authority.issue('127.0.0.1')
  const url = await behindTls(database.url, () => certificate)
  url.searchParams.set('sslmode', 'verify-full')
  const tlsOptions = { trustedCertificates: [readFileSync(authority.path, 'utf8')] }
  const { origin } = await startExample(
    { DATABASE_URL: url.href },
    { outboundService: { network: { allow: ['127.0.0.1/32'], deny: [], tlsOptions } } },
  )
  expect(await doMainJob(origin, '/signup')).toMatchObject(mainJobDone)
  certificate = authority.selfSigned('127.0.0.1')
  expect((await fetch(`${origin}/millrace/v1/streams`, { headers })).status).toBe(503)
})
