import { neon } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { App } from '../../src/app/entries/node-app.ts'
import type { NeonGateway } from '../../src/postgres/gateway/neon-gateway.ts'
import { startGateway, useGateway } from '../support/gateway.ts'
import { useApps } from './support/apps.ts'

const apps = useApps()
let gateway: NeonGateway
let restore: () => void
let count = 0

beforeAll(async () => {
  gateway = await startGateway(apps.url())
  restore = useGateway(gateway)
})
afterAll(async () => {
  restore()
  await gateway.close()
})

type Write = (data: { inner: unknown }, options: object) => Promise<unknown>

/** Its output shares `inner` with its input. */
const Loose = z.object({ inner: z.unknown() })

const publishing =
  (stream): Write =>
  (data, options) =>
    stream.publish({ type: 'made', data }, options)
const sending =
  (job): Write =>
  (data, options) =>
    job.send(data, options)

const writes: Record<string, (app: App, name: string) => Write> = {
  publish: (app, name) => publishing(app.stream(name)),
  'publish with a schema': (app, name) => publishing(app.stream(name, { events: { made: Loose } })),
  publishMany(app, name) {
    const stream = app.stream(name)
    return (data, options) => stream.publishMany([{ type: 'made', data }], options)
  },
  send: (app, name) => sending(app.job(name, {}, () => {})),
  'send with a schema': (app, name) => sending(app.job(name, { input: Loose }, () => {})),
  sendMany(app, name) {
    const job = app.job(name, {}, () => {})
    return (data, options) => job.sendMany([{ data }], options)
  },
  "the store's publish": (app, name) => publishing(app.store.stream(name)),
  "the store's send": (app, name) => (data, options) => app.store.queue(name).send({ data }, options),
}

describe.each(Object.entries(writes))('%s stores the data as it was at the call', (kind, declare) => {
  it.each(['as the first call', 'as a later call', 'in db.batch'])('%s', async (when) => {
    const [app, name] = [apps.create(), `reused${++count}`]
    // so that the first call waits for declarations
    app.job(`${name}-other`, {}, () => {})
    const write = declare(app, name)
    const db = drizzle({ client: neon(apps.url()) })
    if (when === 'as a later call') await app.store.stream(`${name}-other`).publish({ type: 'made', data: 0 })
    const data = { inner: { n: 0 } }
    const calls = [1, 2, 3].map((n) => {
      data.inner.n = n
      return write(data, when === 'in db.batch' ? { tx: db } : {})
    })
    await (when === 'in db.batch' ? db.batch(calls as never) : Promise.all(calls))
    const stored = kind.includes('publish')
      ? (await app.store.stream(name).read()).events
      : await app.store.queue(name).peek('ready')
    expect(stored.map((one) => (one.data as typeof data).inner.n).toSorted()).toEqual([1, 2, 3])
  })
})

describe.each([
  ['without', {}],
  ['with', { events: { placed: z.object({ n: z.number() }) } }],
])('a stream %s schemas', (_, options) => {
  it("keeps the fields that an event's class has as getters", async () => {
    class Placed {
      data = { n: 1 }
      get type() {
        return 'placed'
      }
      get key() {
        return 'order-1'
      }
      get tenant() {
        return 'acme'
      }
    }
    const stream = apps.create().stream(`reused-${++count}`, options)
    await stream.publish(new Placed())
    expect((await stream.read()).events).toMatchObject([{ type: 'placed', key: 'order-1', tenant: 'acme' }])
  })

  it.each([new Headers({ a: 'b' }), new Map([['a', 'b']])])(
    'refuses headers that it would empty: %o',
    async (headers) => {
      const stream = apps.create().stream(`reused-${++count}`, options)
      await expect(stream.publish({ type: 'placed', data: { n: 1 }, headers })).rejects.toThrow('headers')
    },
  )
})

it('takes the options as they were at the call', async () => {
  const stream = apps.create().stream('reused-options')
  const options = { idempotencyKey: '' }
  const calls = ['a', 'b'].map((key) =>
    stream.publish({ type: 'made', data: 1 }, Object.assign(options, { idempotencyKey: key })),
  )
  expect(await Promise.all(calls)).toMatchObject([{ replayed: false }, { replayed: false }])
})

it('still refuses a cycle in the first call', async () => {
  const app = apps.create()
  app.job('cycle-other', {}, () => {})
  const data: unknown[] = []
  data.push({ data })
  await expect(app.store.queue('cycle').send({ data })).rejects.toThrow('is not JSON-serializable')
})
