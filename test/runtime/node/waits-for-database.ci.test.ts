import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { start } from '../../cli/support/run.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { createTcpProxy } from '../../support/tcp-proxy.ts'
import { freePort } from '../../support/free-port.ts'
import { withKey } from '../../support/encryption.ts'

const rootKey = 'Root-key-0123456789'
const patience = { timeout: 20_000, interval: 50 }

describe('a process that starts while Postgres is down', () => {
  let world: World
  beforeEach(async () => {
    world = await createWorld()
  })
  afterEach(() => world.close())

  it.each([
    [['serve', '--host', '127.0.0.1'], 'PORT', 'Serving'],
    [['forward'], 'MILLRACE_DOORBELL_PORT', 'Delivering'],
  ])(
    '%j answers its probes, says what it waits for, and begins when it is back',
    async (args, name, done) => {
      const { hostname, port } = new URL(world.url)
      const proxy = await createTcpProxy({ host: hostname, port: Number(port) })
      world.onClose(() => proxy.close())
      proxy.refuse()
      const own = String(await freePort())
      const env = {
        ...withKey,
        DATABASE_URL: proxy.through(world.url),
        MILLRACE_ROOT_KEY: rootKey,
        [name]: own,
      }
      const command = start(args, { env })
      world.onClose(async () => {
        command.interrupt()
        await command.done
      })
      const get = (path: string) => fetch(`http://127.0.0.1:${own}${path}`)

      await command.until((out) => out.includes('Waiting for the database'))
      expect((await get('/healthz')).status).toBe(200)
      const ready = await get('/readyz')
      expect([ready.status, await ready.json()]).toMatchObject([503, { database: 'DATABASE_UNAVAILABLE' }])
      const early = await get('/v1/streams')
      expect([early.status, early.headers.get('retry-after')]).toEqual([503, '1'])

      proxy.heal()
      await command.until((out) => out.includes(done))
      await vi.waitFor(async () => expect((await get('/readyz')).status).toBe(200), patience)
    },
  )

  it('stops at once when it is told to', async () => {
    const port = await freePort()
    const env = { DATABASE_URL: `postgres://u:p@127.0.0.1:${port}/d`, MILLRACE_ROOT_KEY: rootKey }
    const command = start(['serve', '--host', '127.0.0.1', '--port', '0'], { env })
    await command.until((out) => out.includes('Waiting for the database'))
    command.interrupt()
    expect([await command.done, command.err()]).toEqual([0, ''])
  })
})
