import { hostname } from 'node:os'
import { describe, expect, it, onTestFinished } from 'vitest'
import { giveUp, type App } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { claimMessages } from '../../../src/work/queues/claim-messages.ts'
import { call, useApps } from '../../app/support/apps.ts'
import { createGate, startReceiver } from '../../support/receiver.ts'

const apps = useApps()

interface Body {
  attempts: { worker: string | null }[]
  token: string
  state: string
}

async function read(app: App, path: string, body?: unknown, key?: string): Promise<Body> {
  return (await (await call(app, path, body, key)).json()) as Body
}

describe.each([
  { kind: 'app', worker: new RegExp(`^app:${hostname()}:[0-9a-f]{8}$`) },
  { kind: 'drain', worker: /^drain:[0-9a-f]{8}$/ },
])('O1: the name of the $kind that made an attempt', ({ kind, worker: pattern }) => {
  const worker: unknown = expect.stringMatching(pattern)
  const work = (app: App): Promise<unknown> =>
    kind === 'app' ? app.start() : runtimeOf(app).drainAll(30_000)

  it("is on failed and successful deliveries, but not for a tenant's key", async () => {
    const receiver = await startReceiver()
    onTestFinished(() => receiver.close())
    receiver.answerNext({ status: 200 }, { status: 500 })
    const app = apps.create({ name: `${kind}-hooks` })
    const { webhooks, keys } = app.store
    const tenant = 'acme'
    const { id } = await webhooks.create({ stream: kind, tenant, url: receiver.url })
    for (const data of [1, 2]) await app.store.stream(kind).publish({ type: 'made', tenant, data })
    await work(app)
    const logged = async (): Promise<unknown[]> =>
      (await webhooks.attempts(id)).attempts.filter(({ attempt }) => attempt === 1)
    await expect.poll(logged).toMatchObject([{ worker }, { worker }])
    const path = `/v1/webhooks/${id}/attempts`
    expect((await read(app, path)).attempts[0]).toMatchObject({ worker })
    const { key } = await keys.create({
      name: 'customer',
      scopes: ['manage', 'read'],
      tenant,
      streams: [kind],
    })
    const { attempts } = await read(app, path, undefined, key)
    expect(new Set(attempts.map((one) => one.worker))).toEqual(new Set([null]))
  })

  it("is on a run while it runs and after it has ended, but not for the run's token", async () => {
    const app = apps.create({ name: `${kind}-runs` })
    const gate = createGate()
    onTestFinished(gate.open)
    const job = app.job(`${kind}-slow`, {}, () => gate.opened)
    // Postgres's JSON functions refuse such keys
    const error = Object.assign(giveUp('broken'), { 'a\0': 1, detail: { '\ud83d\0': 1 } })
    const broken = app.job(`${kind}-broken`, {}, () => Promise.reject(error))
    const [{ id }, cancelled, failed] = [await job.send(), await job.send(), await broken.send()]
    const waiting = await job.send(undefined, { delayMs: 600_000 })
    const working = work(app)
    await expect.poll(() => job.get(id)).toMatchObject({ state: 'running', worker })
    await expect.poll(() => job.get(cancelled.id)).toMatchObject({ state: 'running' })
    await job.cancel(cancelled.id)
    gate.open()
    await working
    await expect.poll(() => job.get(id)).toMatchObject({ state: 'succeeded', worker })
    await expect.poll(() => broken.get(failed.id)).toMatchObject({ state: 'failed', worker })
    expect(await job.get(cancelled.id)).toMatchObject({ state: 'cancelled', worker })
    expect(await job.get(waiting.id)).toMatchObject({ worker: null })
    const path = `/v1/jobs/${kind}-slow/runs/${id}`
    expect(await read(app, path)).toMatchObject({ worker })
    expect(await read(app, `/v1/jobs/${kind}-broken/runs/${failed.id}/attempts`)).toMatchObject({
      attempts: [{ worker }],
    })
    const { token } = await read(app, `${path}/token`, {})
    const live = await read(app, '/v1/run', undefined, token)
    expect(live.state).toBe('succeeded')
    expect(live).not.toHaveProperty('worker')
  })
})

it('O1: a crashed attempt names the worker that held the lease, and nobody if the claim had no name', async () => {
  const app = apps.create({ name: 'crashes' })
  const job = app.job('crashing', {}, () => {})
  const { id } = await job.send()
  const { db } = app.store
  for (const worker of ['app:gone:00000000', undefined, 'app:next:00000000'])
    await expect
      .poll(async () => (await claimMessages({ ...db, worker }, 'crashing', { leaseMs: 1 })).messages)
      .toHaveLength(1)
  expect((await read(app, `/v1/jobs/crashing/runs/${id}/attempts`)).attempts).toMatchObject([
    { ending: 'crashed', worker: 'app:gone:00000000' },
    { ending: 'crashed', worker: null },
  ])
})
