import { afterAll, beforeAll, expect, expectTypeOf, it } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { createApp } from '../../../src/server/http/app.ts'
import type { AppOptions } from '../../../src/server/http/context.ts'
import type { DeprecatedOptions } from '../../../src/server/http/given-options.ts'
import { workRoutes } from '../../../src/server/http/work-routes.ts'
import { createSystemPorts, systemClock } from '../../../src/base/ports/system-ports.ts'
import { findStream } from '../../../src/events/streams/subscribe.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { rootKey } from './support/whole-app.ts'
import { sealer } from '../../support/encryption.ts'

let world: World
beforeAll(async () => void (world = await createWorld()))
afterAll(() => world.close())

function clientWith(options: Partial<DeprecatedOptions>): Client {
  const ports = createSystemPorts()
  const app = createApp({
    db: world.db,
    rootKey,
    ports,
    targetPolicy: {},
    sealer,
    workRoutes,
    ...options,
  })
  return createClient({
    url: 'http://millrace.test',
    key: rootKey,
    fetch: async (url, init) => app.request(url, init),
  })
}

it("an attach that takes a stream's number wakes a long poll, and is closed", async () => {
  const [after] = await world.publish([null])
  const waits: unknown[] = []
  let open = 0
  const client = clientWith({
    attach(streamId) {
      open += 1
      return {
        async wait(signal) {
          waits.push([streamId, signal.aborted])
          await world.publish(['new'])
          return 'wake'
        },
        active() {},
        close: () => void (open -= 1),
      }
    },
  })
  expect(await client.stream('orders').read({ after, waitSeconds: 30 })).toMatchObject({
    events: [{ key: 'new' }],
  })
  expect(waits).toEqual([[await findStream(world.db, 'orders'), false]])
  expect(open).toBe(0)
})

it('claimWait wakes a waiting claim, and is closed', async () => {
  const calls: unknown[] = []
  const client = clientWith({
    claimWait: {
      clock: systemClock,
      attach: async (queue) => ({
        async wait({ timeoutMs }) {
          calls.push(timeoutMs)
          await client.queue(queue).send({ data: 'new' })
          return 'wake'
        },
        close: () => void calls.push('closed'),
      }),
    },
  })
  expect(await client.queue('emails').claim({ waitMs: 30_000 })).toMatchObject({
    messages: [{ data: 'new' }],
  })
  expect(calls).toEqual([expect.any(Number), 'closed'])
})

it('a delivery without tell sends test events', async () => {
  const { id } = await world.webhook({ stream: 'tests' })
  const running = world.start()
  const client = clientWith({
    delivery(installationId) {
      const { attempt, judge } = running.delivery(installationId)
      return { attempt, judge }
    },
  })
  expect(await client.webhooks.test(id)).toMatchObject({ delivered: true })
})

it('a clock without date tells the time with now', async () => {
  const { date: _, ...clock } = { ...systemClock, now: () => Date.parse('2030-01-01T00:00:00Z') }
  const client = clientWith({ ports: { ...createSystemPorts(), clock } })
  expect(await client.createToken({ stream: 'orders' })).toMatchObject({
    expiresAt: '2030-01-01T01:00:00.000Z',
  })
})

it('programs that derive the type of the options get the current one', () => {
  expectTypeOf<Parameters<typeof createApp>[0]>().toEqualTypeOf<AppOptions>()
})
