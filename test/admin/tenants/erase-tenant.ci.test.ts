import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createKey } from '../../../src/admin/keys/create-key.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { saveOffset } from '../../../src/events/streams/consumer-offsets.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { readEvents } from '../../../src/events/streams/read-events.ts'
import { putTenant } from '../../../src/admin/tenants/change-tenant.ts'
import { eraseTenant, runErasures } from '../../../src/admin/tenants/erase-tenant.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { createGate } from '../../support/receiver.ts'
import { rowsWith } from '../../support/rows-with.ts'

describe('erasing a tenant', () => {
  let world: World
  beforeEach(async () => {
    world = await createWorld()
  })
  afterEach(() => world.close())

  const { clock } = createSystemPorts()
  const never = (): boolean => false
  const event = (tenant: string, key: string | null = null) => ({
    type: 'a',
    key,
    tenant,
    dataText: JSON.stringify({ of: tenant }),
  })
  const publish = (tenant: string, count = 1, stream = 'orders') =>
    publishEvents(
      world.db,
      stream,
      Array.from({ length: count }, () => event(tenant)),
    )
  const tenantsIn = async (stream: string) =>
    (await readEvents(world.db, stream, { limit: 1000 })).events.map(({ tenant }) => tenant)
  const receivedBy = (path: string) =>
    world.receiver.requests.filter((request) => request.path === path).map(({ body }) => String(body))

  it('leaves nothing of it in any table, and all of the others', async () => {
    const { db } = world
    await putTenant(db, 'acme', { description: 'acme Ltd.' })
    await createKey(db, { name: 'acme', scopes: ['read'], tenant: 'acme', streams: ['orders'] })
    await publishEvents(db, 'orders', [event('acme')], { idempotencyKey: 'acme-1' })
    await publishEvents(db, 'orders', [event('globex')], { idempotencyKey: 'globex-1' })
    for (const stream of ['orders', 'invoices']) await publish('acme', 3, stream)
    await saveOffset(db, { stream: 'orders', consumer: 'acme', tenant: 'acme' }, 1)
    const mine = { path: '/acme', tenant: 'acme', maxAttempts: 1, metadata: { of: 'acme' } }
    await world.webhook({ ...mine, stream: 'invoices' })
    await world.webhook({ path: '/all', maxAttempts: 1, ordering: 'none' })
    world.receiver.answer(({ body }) => ({
      status: String(body).includes('acme') ? 500 : 200,
      body: 'no acme',
    }))
    world.start()
    const dead = `select 1 from millrace.deliveries where state = 'dead'`
    await world.until(dead, (rows) => rows.length === 7)
    const told = `select 1 from millrace.events e where e.type = 'webhook.exhausted'`
    await world.until(told, (rows) => rows.length === 7)
    const globex = await rowsWith(db, ['globex'])

    expect(await eraseTenant(db, 'acme', { clock })).toEqual({ done: true, events: 7, webhooks: 1 })
    expect(await rowsWith(db, ['acme'])).toEqual([])
    expect(await world.sql(`${dead} union all ${told} union all select 1 from millrace.attempts`)).toEqual([])
    expect(await rowsWith(db, ['globex'])).toEqual(globex)
    expect(await eraseTenant(db, 'acme', { clock })).toEqual({
      done: true,
      events: 0,
      webhooks: 0,
      warning: expect.stringContaining('Check the name'),
    })
  })

  it('W3: lets go on what waited behind its events, on webhooks that receive those of all', async () => {
    await world.webhook({ path: '/all', scheduleMs: [0, 600_000] })
    world.receiver.answer(({ body }) => ({ status: String(body).includes('acme') ? 500 : 200 }))
    await publishEvents(world.db, 'orders', [event('acme', 'k'), event('globex', 'k'), event('globex', 'k')])
    world.start()
    await world.until(
      `select 1 from millrace.deliveries where state = 'blocked'`,
      (rows) => rows.length === 2,
    )
    await eraseTenant(world.db, 'acme', { clock })
    await world.receiver.waitFor(() => receivedBy('/all').length === 3)
    await world.until('select 1 from millrace.deliveries', (rows) => rows.length === 0)
  })

  it('may be broken off: housekeeping ends it, and what is published meanwhile stays', async () => {
    await publish('acme', 2_500)
    await publish('globex', 3)
    expect(await eraseTenant(world.db, 'acme', { clock, budgetMs: 0 })).toMatchObject({ done: false })
    await expect(putTenant(world.db, 'acme')).rejects.toMatchObject({ code: 'CONFLICT' })
    await expect(world.webhook({ tenant: 'acme' })).rejects.toMatchObject({ code: 'CONFLICT' })
    await publish('acme')
    expect(await runErasures(world.db, never)).toEqual({ erased: 2_500, nextDueInMs: null })
    expect(await tenantsIn('orders')).toEqual(['globex', 'globex', 'globex', 'acme'])
    expect(await world.webhook({ tenant: 'acme' })).toMatchObject({ suspended: false })
  })

  it('waits for whoever was publishing when it began', async () => {
    const { db } = world
    let commit = (): void => {}
    const published = new Promise<void>((resolve) => {
      void db.transaction(async ({ drizzle: tx }) => {
        await publishEvents(db, 'orders', [event('acme')], { tx })
        resolve()
        await new Promise<void>((end) => (commit = end))
      })
    })
    await published
    expect(await eraseTenant(db, 'acme', { clock, budgetMs: 200 })).toMatchObject({ done: false })
    expect(await runErasures(db, never)).toEqual({ erased: 0, nextDueInMs: 60_000 })
    commit()
    expect(await eraseTenant(db, 'acme', { clock })).toEqual({ done: true, events: 1, webhooks: 0 })
    expect(await tenantsIn('orders')).toEqual([])
  })

  it('removes what is written of its events after they are gone, since they were on their way', async () => {
    const gate = createGate()
    await world.webhook({ path: '/all', maxAttempts: 1 })
    world.receiver.answer({ status: 500, body: 'no acme', until: gate.opened })
    await publishEvents(world.db, 'orders', [event('acme', 'acme')])
    world.start()
    await world.receiver.waitFor(1)
    expect(await eraseTenant(world.db, 'acme', { clock })).toMatchObject({ done: true })
    gate.open()
    await world.until(`select 1 from millrace.deliveries`, (rows) => rows.length === 1)
    for (let look = 0; look < 2; look++) {
      await world.sql('update millrace.erased_events set due_at = now()')
      expect(await runErasures(world.db, never)).toMatchObject({ erased: 1 })
    }
    expect(await rowsWith(world.db, ['acme'])).toEqual([])
    expect(await world.sql('select 1 from millrace.erased_events')).toEqual([])
  })
})
