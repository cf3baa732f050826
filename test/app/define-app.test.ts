import { describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { defineApp } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { createToken } from '../../src/server/http/token.ts'
import { startReceiver, type Receiver } from '../support/receiver.ts'
import { appWith, call, rootKey, useApps } from './support/apps.ts'

const apps = useApps()
const events = { 'order.placed': z.object({ total: z.number() }) }
const placed = { type: 'order.placed', data: { total: 1 } } as const

async function openReceiver(): Promise<Receiver> {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  return receiver
}

describe('defineApp', () => {
  it('reads its settings at the first use, and says which one is missing', async () => {
    const env: Record<string, string> = {}
    const app = appWith(env)
    const { store } = app
    const orders = app.stream('late', { events })
    const consumer = orders.consumer('reader')
    store.lock('made-during-a-build')
    await expect(orders.publish(placed)).rejects.toThrow(/DATABASE_URL is not set.*`databaseUrl`/)
    env.DATABASE_URL = apps.url()
    await orders.publish(placed)
    expect((await consumer.read()).events).toMatchObject([placed])
    expect((await store.stream('late').read()).events).toHaveLength(1)
    await expect(app.portalLink('acme')).rejects.toThrow('MILLRACE_ROOT_KEY is not set')
  })

  it('says to migrate if the tables are missing', async () => {
    const app = apps.create({}, { MILLRACE_SCHEMA: 'absent' })
    await expect(app.stream('orders').publish(placed)).rejects.toThrow('millrace migrate')
    await expect(app.start()).rejects.toThrow('millrace migrate')
  })

  it('prefers its options to the variables, and connects again after close', async () => {
    const app = appWith({ DATABASE_URL: 'no address' }, { databaseUrl: apps.url() })
    const orders = app.stream('again')
    await orders.publish(placed)
    await app.close()
    expect((await orders.read()).events).toHaveLength(1)
  })

  it.each<[string, () => unknown]>([
    ['url is not a known field', () => defineApp({ url: '' } as never)],
    ['options must be an object', () => defineApp('postgres://' as never)],
    ['from millrace/node-postgres', () => defineApp({ db: {} as never })],
    ['log must have the methods', () => defineApp({ log: {} as never })],
    ['basePath must look like', () => defineApp({ basePath: 'millrace/' })],
    ['events.a must be a Standard Schema', () => defineApp().stream('s', { events: { a: {} as never } })],
    ['events must have a schema for each type', () => defineApp().stream('s', { events: z.null() as never })],
    ['retention.ageMs', () => defineApp().stream('s', { retention: { ageMs: 1 } })],
    [
      'only declares: order.placed',
      () =>
        defineApp()
          .stream('s', { events })
          .on('order.plaecd' as never),
    ],
    ['already has a stream "s"', (app = defineApp()) => [app.stream('s'), app.stream('s', {})]],
  ])('refuses a wrong declaration: %s', (message, declare) => {
    expect(declare).toThrow(message)
  })

  it('refuses a write without { tx } in a batch', async () => {
    const app = apps.create()
    const orders = app.stream('batched', { events })
    await expect(app.store.batch(() => [orders.publish(placed)])).rejects.toThrow('tx is missing')
    await app.store.batch((tx) => [orders.publish(placed, { tx })])
    expect((await orders.read()).events).toHaveLength(1)
  })
})

describe('links and tokens', () => {
  it("makes a token for one tenant's events", async () => {
    const app = apps.create()
    const orders = app.stream('followed', { events })
    const job = app.job('followed', {}, () => {})
    await orders.publishMany(['acme', 'globex'].map((tenant) => ({ ...placed, tenant })))
    const { token } = await orders.token({ tenant: 'acme' })
    const response = await call(app, '/v1/streams/followed/events', undefined, token)
    expect(await response.json()).toMatchObject({ events: [{ tenant: 'acme' }] })
    for (const tenant of [undefined, null, ''] as never[]) {
      await expect(orders.token({ tenant })).rejects.toThrow('tenant must not be')
      await expect(app.portalLink(tenant)).rejects.toThrow(/^tenant /)
      await expect(job.token(1, { tenant } as never)).rejects.toThrow(/^tenant /)
    }
    await expect(orders.token()).rejects.toThrow('allTenants: true')
    const all = await call(
      app,
      '/v1/streams/followed/events',
      undefined,
      (await orders.token({ allTenants: true })).token,
    )
    expect(await all.json()).toMatchObject({ events: [{ tenant: 'acme' }, { tenant: 'globex' }] })
    await expect(orders.token({ tenantId: 'acme' } as never)).rejects.toThrow('tenantId')
  })

  it('accepts a signed token for a stream, but none that would reach every stream', async () => {
    const app = apps.create()
    const claims = { issuer: 'root', until: Date.now() + 3_600_000, tenantKey: null }
    const statusFor = async (stream: string | null): Promise<number> =>
      (
        await call(
          app,
          '/v1/streams/signed/events',
          undefined,
          await createToken({ ...claims, stream }, rootKey),
        )
      ).status
    expect([await statusFor('signed'), await statusFor(null)]).toEqual([200, 401])
  })

  it('makes a portal link for its only stream, or for the one that is named', async () => {
    const app = apps.create()
    const orders = app.stream('portal', { events })
    const [page, token] = (await app.portalLink('acme')).url.split('#token=')
    expect(page).toBe('/millrace/portal')
    expect((await call(app, '/v1/webhooks', undefined, token)).status).toBe(200)
    app.stream('other')
    await expect(app.portalLink('acme')).rejects.toThrow('several: portal, other')
    const deployed = apps.create({}, { MILLRACE_PUBLIC_URL: 'https://shop.test/millrace' })
    expect((await deployed.portalLink('acme', { stream: orders })).url).toContain(
      'https://shop.test/millrace/portal#',
    )
  })
})

describe('webhooks', () => {
  it('are delivered by a started app', async () => {
    const [app, receiver] = [apps.create(), await openReceiver()]
    const orders = app.stream('started', { events })
    await app.start()
    await app.store.webhooks.create({ stream: 'started', url: receiver.url })
    await orders.publish(placed)
    const [request] = await receiver.waitFor(1)
    expect(JSON.parse(String(request!.body))).toMatchObject(placed)
  })

  it('are delivered after the write by a host with waitUntil', async () => {
    const receiver = await openReceiver()
    const plain = apps.create()
    await plain.store.webhooks.create({ stream: 'serverless', url: receiver.url })
    const app = apps.create({ db: plain.store.db })
    const pending: Promise<unknown>[] = []
    const { env } = runtimeOf(plain).open()
    runtimeOf(app).setHost(() => ({ env, waitUntil: (promise) => pending.push(promise) }))
    await app.stream('serverless', { events }).publish(placed)
    for (const promise of pending) await promise
    expect(receiver.requests).toHaveLength(1)
  })
})
