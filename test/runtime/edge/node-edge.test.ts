import { Resolver } from 'node:dns/promises'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { createEdge, type EdgeOptions } from '../../../src/runtime/edge/node-edge.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { stubDns } from '../../support/stub-network.ts'
import { withKey } from '../../support/encryption.ts'

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(async () => {
  vi.restoreAllMocks()
  await world.close()
})

it.each([
  ['', {}],
  [', where the sender is given as undefined', { openSender: undefined }],
])('W6: on Node, a drain reaches no private address behind a public name%s', async (_, options) => {
  stubDns()
  // a public name, as a customer would enter it, that leads to this machine
  // (no spies, because restoring them would bring the stubs of `stubDns` back for later files)
  Object.assign(Resolver.prototype, {
    resolve4: async () => ['127.0.0.1'],
    resolve6: () => Promise.reject(new Error('no IPv6')),
  })
  const { id } = await world.webhook({ maxAttempts: 1 })
  const url = `https://hooks.example.com:${new URL(world.receiver.url).port}/`
  await world.sql('update millrace.webhooks set url = $1 where id = $2', [url, id])
  await world.publish(['a'])
  const { db } = world
  const edge = createEdge(createSystemPorts(), {
    ...options,
    openDb: () => ({ ...db, close: async () => {} }),
  } as EdgeOptions)
  await edge.drainAll({ ...withKey, DATABASE_URL: world.url }, 10_000)
  const attempts = await world.sql('select status, error from millrace.attempts')
  expect(attempts).toEqual([{ status: null, error: expect.stringMatching(/^forbidden: /) }])
  expect(world.receiver.requests).toEqual([])
})
