import { drizzle } from 'drizzle-orm/node-postgres'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createEdge } from '../../../src/runtime/edge/create-edge.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { withKey } from '../../support/encryption.ts'

let world: World
let store: Millrace
let left: Promise<unknown>[]
beforeEach(async () => {
  world = await createWorld()
  left = []
  const { db } = world
  const edge = createEdge(createSystemPorts(), { openDb: () => ({ ...db, close: async () => {} }) })
  const env = { DATABASE_URL: world.url, ...withKey, MILLRACE_ALLOW_INSECURE_TARGETS: '1' }
  const deliver = edge.deliver(env, (promise) => void left.push(promise))
  store = createMillrace({ db: { ...db, close: async () => {} }, deliver })
  await world.webhook()
})
afterEach(async () => {
  await store.close()
  await world.close()
})

const event = { type: 'made', data: 1 }
const orders = () => store.stream('orders')

/** How many drains began since the last call, and how many events have arrived in all once they ended. */
async function delivered(): Promise<{ drains: number; arrived: number }> {
  const drains = left.splice(0)
  await Promise.all(drains)
  return { drains: drains.length, arrived: world.receiver.requests.length }
}

describe('a library with `deliver`, where no process runs', () => {
  it('delivers what it publishes', async () => {
    await orders().publish(event)
    expect(await delivered()).toEqual({ drains: 1, arrived: 1 })
    await orders().publishMany([event, event])
    expect(await delivered()).toEqual({ drains: 1, arrived: 3 })
  })

  it('Q3: delivers what a transaction or a batch has published once it commits, and nothing if it rolls back', async () => {
    await store.transaction(async (tx) => {
      await orders().publish(event, { tx })
      await orders().publish(event, { tx })
      expect(left).toEqual([])
    })
    expect(await delivered()).toEqual({ drains: 1, arrived: 2 })
    await store.batch((tx) => [orders().publish(event, { tx })])
    expect(await delivered()).toEqual({ drains: 1, arrived: 3 })
    const failing = store.transaction(async (tx) => {
      await orders().publish(event, { tx })
      throw new Error('no')
    })
    await expect(failing).rejects.toThrow('no')
    expect(await delivered()).toEqual({ drains: 0, arrived: 3 })
  })

  it('delivers after the commit of a transaction that it did not begin', async () => {
    const own = drizzle(world.url)
    await own.transaction(async (tx) => void (await orders().publish(event, { tx })))
    await own.$client.end()
    await left[0]
    expect(world.receiver.requests).toHaveLength(1)
  })

  it('delivers what waited for a webhook that it resumes', async () => {
    const { webhooks } = await store.webhooks.list()
    await store.webhooks.pause(webhooks[0]!.id)
    // for the pause's event on millrace.audit
    expect(await delivered()).toEqual({ drains: 1, arrived: 0 })
    await orders().publish(event)
    expect(await delivered()).toEqual({ drains: 1, arrived: 0 })
    await store.webhooks.resume(webhooks[0]!.id)
    expect(await delivered()).toEqual({ drains: 1, arrived: 1 })
  })
})
