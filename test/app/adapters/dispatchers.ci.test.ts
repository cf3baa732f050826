import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { serverless } from '../../../src/app/adapters/node-serverless.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { ringDoorbell } from '../../../src/runtime/doorbell/ring-doorbell.ts'
import { createEdge } from '../../../src/runtime/edge/create-edge.ts'
import { createRemote } from '../../../src/runtime/host/remote.ts'
import { createSystemPorts, silentLog, systemClock } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { call, rootKey, useApps } from '../support/apps.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { startReceiver } from '../../support/receiver.ts'

const apps = useApps()
const secret = 'a-secret-of-both-ends-0123456789'
const doorbell = { MILLRACE_DOORBELL_SECRET: secret, MILLRACE_DOORBELL_URL: 'https://worker.example' }

async function ring(answer: (request: Request) => Promise<Response>, key: string): Promise<number> {
  const ports = { clock: systemClock, fetch: (url, init) => answer(new Request(url, init)) }
  return (await ringDoorbell({ url: 'https://app.example', secret: key, ports, ring: { streamIds: 'all' } }))
    .status
}

function countedDb() {
  const db = createNodePostgresDb({ url: apps.url() })
  onTestFinished(() => db.close())
  return countStatements(db)
}

describe('a web process', () => {
  it('runs no job for an event that it has taken over HTTP, and leaves it to a later worker', async () => {
    const ran: string[] = []
    const [web, worker] = ['web', 'worker'].map((name) => {
      const app = apps.create()
      app.job(
        'receipt',
        { on: app.stream('orders').on() },
        ({ attempt }) => void ran.push(`${name} ${attempt}`),
      )
      return app
    })
    expect((await call(web!, '/v1/streams/orders/events', { type: 'made', data: 1 })).ok).toBe(true)
    await web!.close()
    await worker!.start()
    await expect.poll(() => ran).toEqual(['worker 1'])
  })

  it("J1: leaves the worker's jobs alone if it declares only some, until it is started itself", async () => {
    const [worker, web] = [apps.create({ name: 'photos' }), apps.create({ name: 'photos' })]
    worker.job('nightly', { cron: '@daily' }, () => {})
    const [, resize] = [worker, web].map((app) => app.job('resize', {}, () => {}))
    await worker.start()
    await resize!.send(null)
    await call(web, '/v1/streams')
    expect(await web.store.schedules.get('nightly')).toMatchObject({ nextAt: expect.any(Date) })
    await web.start()
    expect(await web.store.schedules.get('nightly')).toMatchObject({ nextAt: null })
  })

  it('has rung for its last write when `close` resolves', async () => {
    const worker = await startReceiver()
    onTestFinished(() => worker.close())
    worker.answer({ status: 202 })
    const app = apps.create({}, { ...doorbell, MILLRACE_DOORBELL_URL: worker.url })
    const job = app.job('mail', {}, () => {})
    await job.send(null)
    await job.send(null)
    await app.close()
    expect(worker.requests.length).toBeGreaterThanOrEqual(2)
    expect(worker.requests[0]!.headers['millrace-ring-only']).toBe('queues')
  })

  it('rings at most ten times a second, and leaves out no kind of work', async () => {
    const clock = createDrivenClock()
    const rings: unknown[] = []
    const fetch: typeof globalThis.fetch = async (_, init) => {
      rings.push([init!.body, new Headers(init!.headers).get('millrace-ring-only')])
      return new Response(null, { status: 202 })
    }
    const remote = createRemote({
      settings: readSettings(doorbell),
      ports: { ...createSystemPorts(), clock, fetch },
    })
    for (let n = 0; n < 1_000; n++) remote.wake({ streamIds: 'all', isOnlyQueues: true })
    remote.wake({ streamIds: [4] })
    await remote.stop()
    expect(rings).toHaveLength(2)
    expect(rings).toEqual(
      expect.arrayContaining([
        ['', 'queues'],
        ['', null],
      ]),
    )
    expect(clock.pending()).toBe(0)
  })

  it.each([
    [1, 2],
    [Infinity, 3],
  ])('N5: if %d rings fail, it sends %i', async (failures, sent) => {
    const clock = createDrivenClock()
    let [rings, warnings] = [0, 0]
    const fetch: typeof globalThis.fetch = async () =>
      new Response(null, { status: ++rings > failures ? 202 : 502 })
    const log = { ...silentLog, warn: () => void warnings++ }
    const remote = createRemote({
      settings: readSettings(doorbell),
      ports: { ...createSystemPorts(log), clock, fetch },
    })
    remote.wake({ streamIds: [4] })
    for (let ring = 1; ring <= sent; ring++) {
      await expect.poll(() => [rings, warnings]).toEqual([ring, Math.min(ring, failures)])
      await clock.advance(4_000)
    }
    await clock.advance(60_000)
    expect([rings, clock.pending()]).toEqual([sent, 0])
  })

  it("refuses a ring with the doorbell's secret, which it would pass on to itself", async () => {
    const app = apps.create({ basePath: '' }, { MILLRACE_DOORBELL_SECRET: secret })
    expect([await ring(app.fetch, secret), await ring(app.fetch, rootKey)]).toEqual([401, 202])
  })

  it('polls as its settings say', async () => {
    const { db, statements } = countedDb()
    const env = { MILLRACE_LISTEN: '0', MILLRACE_POLL_MIN_MS: '50', MILLRACE_POLL_MAX_MS: '50' }
    const { store } = apps.create({ db }, env)
    const stopping = new AbortController()
    const next = store.stream('polled').subscribe({ signal: stopping.signal }).next()
    // at the default intervals, so many polls take ten minutes
    await expect.poll(() => statements.length).toBeGreaterThan(15)
    stopping.abort()
    await next
  })
})

it('a serverless app whose doorbell is its own address does not ring again for a ring', async () => {
  const fetch = vi.fn<typeof globalThis.fetch>()
  const wakes: unknown[] = []
  const MILLRACE_QUEUE = { send: async (wake: unknown) => wakes.push(wake) }
  const env = { ...doorbell, DATABASE_URL: apps.url(), MILLRACE_ROOT_KEY: rootKey, MILLRACE_QUEUE }
  const edge = createEdge({ ...createSystemPorts(), fetch })
  const left: Promise<unknown>[] = []
  expect(
    await ring((request) => edge.fetch(request, env, { waitUntil: (work) => void left.push(work) }), secret),
  ).toBe(202)
  await Promise.all(left)
  expect([wakes.length, fetch.mock.calls.length]).toEqual([1, 0])
})

it("a started app runs no drain for a platform's cron, but looks for work", async () => {
  const { db, statements } = countedDb()
  for (const [name, value] of Object.entries({ MILLRACE_LISTEN: '0', MILLRACE_POLL_MIN_MS: '3600000' }))
    vi.stubEnv(name, value)
  onTestFinished(() => void vi.unstubAllEnvs())
  const app = apps.create({ db })
  const { cron } = serverless(app)
  let runs = 0
  const job = app.job('by-cron', {}, () => void runs++)
  await app.start()
  await job.send(null)
  await expect.poll(async () => (await app.store.queue('by-cron').stats())?.leased === 0 && runs).toBe(1)
  await apps.create().store.queue('by-cron').send({ data: null })
  await cron(10_000)
  await expect.poll(() => runs).toBe(2)
  expect(statements.filter((text) => text.includes('find_work_for_drain'))).toEqual([])
})
