import { createClient } from 'millrace/client'
import { expect, it } from 'vitest'
import { moveTenant } from '../../../src/server/databases/move-tenant.ts'
import { createSharedSettings } from '../../../src/server/databases/shared-settings.ts'
import { startDelivery } from '../../../src/runtime/node/start-delivery.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { createGate, startReceiver } from '../../support/receiver.ts'
import { createInstallation } from './support/installation.ts'

/** Two databases, a forwarder for each, and a receiver. */
async function startTwo() {
  const installation = await createInstallation(['home', 'eu'])
  const { app, rootKey: key, databases, sealer } = installation
  const receiver = await startReceiver()
  const fetch = async (input: unknown, init?: RequestInit) => app.fetch(new Request(input as string, init))
  const options = { url: 'http://millrace.test', key, fetch: fetch as typeof globalThis.fetch }
  const settings = readSettings({ MILLRACE_ALLOW_INSECURE_TARGETS: '1' })
  const ports = createSystemPorts()
  // whoever works on the webhook for all customers goes on with it, across the gap in the offsets
  const engine = { lingerMs: 60_000 }
  const deliveries = [...databases.values()].map((db) =>
    startDelivery({ db, settings, sealer, ports, engine }),
  )
  return {
    ...{ databases, receiver, options, ports, client: createClient(options) },
    async close() {
      await Promise.all(deliveries.map((one) => one.stop({ withinMs: 1_000 })))
      await receiver.close()
      await installation.close()
    },
  }
}

it('W1: a retry for all customers goes on where the tenant has moved, though nothing else fails there', async () => {
  const { databases, receiver, ports, client, close } = await startTwo()
  try {
    const url = `${receiver.url}/all`
    await client.webhooks.create({
      stream: 'orders',
      from: 'start',
      url,
      scheduleMs: [0, 4_000],
      allTenants: true,
    })
    await createSharedSettings(databases).copyTo('eu')
    receiver.answerNext({ status: 500 })
    await client.stream('orders').publish({ type: 't', tenant: 'acme', data: {} })
    await receiver.waitFor(1, 20_000)
    await moveTenant(databases, ports, { tenant: 'acme', to: 'eu' })
    await receiver.waitFor(2, 20_000)
    expect(receiver.requests).toHaveLength(2)
  } finally {
    await close()
  }
}, 90_000)

it('W1: what waits for a tenant that moves is delivered, though its new database has just been read past it', async () => {
  const { databases, receiver, options, ports, client, close } = await startTwo()
  const publish = (tenant: string | null, count: number) =>
    client
      .stream('orders')
      .publishMany(Array.from({ length: count }, () => ({ type: 't', tenant, data: {} })))
  try {
    await createClient({ ...options, database: 'eu' }).tenants.put('acme')
    const webhook = { stream: 'orders', from: 'start' } as const
    const { id } = await client.webhooks.create({ ...webhook, url: `${receiver.url}/own`, tenant: 'acme' })
    await client.webhooks.create({ ...webhook, url: `${receiver.url}/all`, allTenants: true })
    await createSharedSettings(databases).copyTo('eu')
    await publish(null, 1)
    await publish('acme', 1)
    await receiver.waitFor(3, 20_000)
    await client.webhooks.pause(id)
    await publish('acme', 3)
    await receiver.waitFor(6, 20_000)
    let waits = false
    const progress = (step: string): void => {
      if (waits || !step.includes('has to catch up in home')) return
      waits = true
      void publish(null, 1)
    }
    await moveTenant(databases, ports, { tenant: 'acme', to: 'home', progress })
    expect(waits).toBe(true)
    await client.webhooks.resume(id)
    await receiver.waitFor(10, 20_000)
    expect(receiver.requests.filter(({ path }) => path === '/own')).toHaveLength(4)
  } finally {
    await close()
  }
}, 90_000)

it('W2: a move aborts a slow request to a webhook for all customers, and repeats it with the same id', async () => {
  const { databases, receiver, options, ports, client, close } = await startTwo()
  try {
    await createClient({ ...options, database: 'eu' }).tenants.put('globex')
    const patient = { scheduleMs: [0, 600_000], timeoutMs: 30_000 }
    await client.webhooks.create({
      stream: 'orders',
      from: 'start',
      url: receiver.url,
      ...patient,
      allTenants: true,
    })
    await createSharedSettings(databases).copyTo('eu')
    // acme brings a retry along, so the worker in eu has to claim the webhook again
    receiver.answerNext({ status: 500 }, { until: createGate().opened })
    await client.stream('orders').publish({ type: 't', tenant: 'acme', data: {} })
    await receiver.waitFor(1, 20_000)
    await client.stream('orders').publish({ type: 't', tenant: 'globex', data: {} })
    await receiver.waitFor(2, 20_000)
    await moveTenant(databases, ports, { tenant: 'acme', to: 'eu' })
    const [, slow, repeat] = await receiver.waitFor(3, 20_000)
    expect(repeat!.headers['webhook-id']).toBe(slow!.headers['webhook-id'])
  } finally {
    await close()
  }
}, 90_000)
