import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import { createEdge } from '../../../src/runtime/edge/create-edge.ts'
import type { NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createQueueHandler } from '../../../src/webhooks/signing/queue-handler.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { startGateway } from '../../support/gateway.ts'
import { passTime } from '../../work/queues/support.ts'
import { withKey } from '../../support/encryption.ts'

let world: World
let gateway: NeonGateway
let store: Millrace
const left: Promise<unknown>[] = []
const handled: unknown[] = []
let statements = 0
let secret = ''
let answers = 0

beforeAll(async () => {
  world = await createWorld()
  gateway = await startGateway(world.url)
  const handle = (request: Request): Promise<Response> =>
    createQueueHandler(secret, ({ data }) => void handled.push(data))(request)
  // the function that is called runs in the platform's own network
  const ports = createSystemPorts()
  const fetch: typeof globalThis.fetch = async (url, init) => {
    answers++
    return handle(new Request(url, init))
  }
  const counted = countStatements(createNeonHttpDb({ url: world.url, gateway }))
  counted.before(() => void statements++)
  const edge = createEdge({ ...ports, fetch }, { openDb: () => counted.db, limits: { connections: 6 } })
  const env = {
    ...withKey,
    DATABASE_URL: world.url,
    MILLRACE_NEON_GATEWAY: `${gateway.host}:${gateway.port}`,
  }
  const deliver = edge.deliver(env, (promise) => void left.push(promise))
  store = createMillrace({ db: createNeonHttpDb({ url: world.url, gateway }), deliver })
  const configured = await store.queue('emails').configure({ target: { url: 'https://app.example/emails' } })
  secret = configured.secret!
})
afterAll(async () => {
  await store.close()
  await gateway.close()
  await world.close()
})

async function delivered(): Promise<void> {
  await Promise.all(left.splice(0))
}

it('Q3: a message that is sent in a transaction over HTTP is handled with no process running', async () => {
  await store.batch((tx) => [
    tx.execute(sql`create table public.signups (name text)`),
    store.queue('emails').send({ data: 'welcome' }, { tx }),
  ])
  expect(handled).toEqual([])
  statements = 0
  await delivered()
  expect(handled).toEqual(['welcome'])
  // what is due, a claim, an ack and a last look; a slow machine adds polls
  expect(statements).toBeLessThanOrEqual(6)
  expect(await store.queue('emails').stats()).toMatchObject({ ready: 0, leased: 0 })
})

it('what is delayed waits for its time, and a run sends as much as its requests allow', async () => {
  await store.queue('emails').send({ data: 'later', delayMs: 60_000 })
  await delivered()
  expect(handled).not.toContain('later')
  await passTime({ pool: { query: world.sql } } as never, 'emails', 60_000)
  await store.queue('emails').sendMany(Array.from({ length: 100 }, (_, data) => ({ data })))
  ;[statements, answers] = [0, 0]
  await delivered()
  expect(handled).toContain('later')
  // the free plan of Cloudflare
  expect(statements + answers).toBeLessThanOrEqual(50)
  expect(await store.queue('emails').stats()).toMatchObject({ leased: 0 })
  for (let run = 0; run < 100 && handled.length < 102; run++) {
    store.deliver()
    await delivered()
  }
  expect(new Set(handled).size).toBe(102)
  expect(handled).toHaveLength(102)
})
