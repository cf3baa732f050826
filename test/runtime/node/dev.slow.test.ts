import { sql } from 'drizzle-orm'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { createNeonFetchDb } from '../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNodeNeonWsDb } from '../../../src/postgres/db/drivers/neon-ws-node.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createSystemPorts, systemClock } from '../../../src/base/ports/system-ports.ts'
import { startProcess } from '../../support/start-process.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { withKey } from '../../support/encryption.ts'

const rootKey = 'Root-key-0123456789'

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

it('ends open streams and answers long polls when it stops, instead of cutting them', async () => {
  const env = { ...withKey, DATABASE_URL: world.url, MILLRACE_ROOT_KEY: rootKey }
  const ports = { ...createSystemPorts(), clock: { ...systemClock } }
  const waits = vi.spyOn(ports.clock, 'setTimeout')
  const dev = await startProcess(env, { ports, api: { port: 0, hostname: '127.0.0.1' } })
  world.onClose(() => dev.stop())
  const get = (query: string, accept = 'application/json'): Promise<Response> =>
    fetch(`http://127.0.0.1:${dev.port}/v1/streams/orders/events${query}`, {
      headers: { authorization: `Bearer ${rootKey}`, accept },
    })
  const stream = await get('', 'text/event-stream')
  const body = stream.text()
  const poll = get('?wait=30')
  // the poll's own: it has come in
  await vi.waitFor(() => expect(waits.mock.calls.map(([, ms]) => ms)).toContain(30_000), 20_000)
  await dev.stop()
  expect(stream.status).toBe(200)
  expect(await body).not.toContain('event: error')
  expect(await (await poll).json()).toMatchObject({ events: [], next: 0 })
})

it("lets apps use its database with Neon's driver, and stops while they are connected", async () => {
  const env = { ...withKey, DATABASE_URL: world.url, MILLRACE_ROOT_KEY: rootKey }
  const dev = await startProcess(env, { local: true, api: { port: 0, hostname: '127.0.0.1' } })
  const gateway = `127.0.0.1:${dev.port}`
  const [http, ws] = [createNeonFetchDb, createNodeNeonWsDb].map((open) => open({ url: world.url, gateway }))
  expect(await runQuery(http!, sql`select 1 as one`)).toEqual([{ one: 1 }])
  expect(await runQuery(ws!, sql`select 2 as two`)).toEqual([{ two: 2 }])
  const foreign = await fetch(`http://${gateway}/sql`, {
    method: 'POST',
    headers: { origin: 'https://example.com' },
  })
  expect(foreign.status).toBe(403)
  await dev.stop()
  await Promise.all([http!.close(), ws!.close()])
})
