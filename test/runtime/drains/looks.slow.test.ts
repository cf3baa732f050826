import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { findWork, requestOf, type Work, type WorkRequest } from '../../../src/runtime/drains/find-work.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { holdTransaction, type Held } from '../../postgres/contract/support/held.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { keyIds, keyIdsInSql } from '../../support/encryption.ts'

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

const drain = crypto.randomUUID()

function look(request: Partial<WorkRequest> = {}): Promise<Work> {
  const usual = {
    ...{ environment: null, keyIds, streamIds: null, drain, maxDrains: 4, busy: false, readyCount: 5 },
    ...{ cronTimeoutMs: null, token: crypto.randomUUID(), leaseMs: 600_000, limit: 10, timeoutMs: 60_000 },
    ...{ pageEvents: 10, pageBytes: 100_000, webhookIds: [], wakesApps: true },
  }
  return findWork(world.db, { ...usual, ...request }, null) as Promise<Work>
}

/** The offsets of each page, by its tenant. */
function offsetsOf({ pages }: Work): Record<string, number[]> {
  return Object.fromEntries(
    Array.from(pages, ([id, { events }]) => [id.split(' ')[2] || 'all', events.map(({ offset }) => offset)]),
  )
}

async function deploy() {
  const jobs = [{ name: 'on-orders', on: [{ stream: 'orders' }], handler() {} }]
  const deployment = await createDeployment({ jobs, streams: [], ports: createSystemPorts(), env: {} })
  await deployment.sync(world.db)
  return requestOf(deployment)
}

/** Makes a function run a statement first. */
async function prepend(name: string, statement: string): Promise<void> {
  const [found] = await world.sql<{ text: string }>('select pg_get_functiondef($1::regproc) as text', [
    `millrace.${name}`,
  ])
  await world.sql(found!.text.replace('\nBEGIN\n', `\nBEGIN\n${statement};\n`))
}

/** Returns a function that says how many horizons were computed since its last call. */
async function countHorizons(): Promise<() => Promise<number>> {
  await world.sql('create table public.horizons ()')
  await prepend('horizon', 'insert into public.horizons default values')
  return async () => (await world.sql('delete from public.horizons returning 1')).length
}

/** A look that stops before one of its steps, until `meanwhile` is done. */
async function lookStopped(step: string, meanwhile: () => Promise<unknown>): Promise<Work> {
  await prepend(step, 'perform pg_advisory_xact_lock(4242)')
  const gate = await world.transaction('select pg_advisory_xact_lock(4242)')
  const looking = look()
  const waiting = `select from pg_locks l join pg_database d on d.oid = l.database
    where d.datname = current_database() and l.objid = 4242 and not l.granted`
  await world.until(waiting, (rows) => rows.length > 0)
  await meanwhile()
  await gate.query('rollback')
  return looking
}

async function publishAndHold(tenant: string): Promise<Held> {
  const held = await holdTransaction(world.db)
  await publishEvents(world.db, 'orders', [{ type: 'a', tenant, dataText: '1' }], { tx: held.tx.drizzle })
  return held
}

const release = () => world.sql('update millrace.webhooks set lease_token = null, lease_until = null')

describe('with a job, two customers and a webhook for all events', () => {
  beforeEach(async () => {
    await deploy()
    for (const input of [{ tenant: 'a' }, { tenant: 'b' }, {}]) await world.webhook(input)
    // empties the backlog
    await look()
  })

  it('a look computes the horizon once, and not at all if nothing is new', async () => {
    const horizons = await countHorizons()
    await world.publishFor(['a', 'b'])
    expect(offsetsOf(await look())).toEqual({ a: [1], b: [2], all: [1, 2] })
    expect(await horizons()).toBe(1)
    await look()
    expect(await horizons()).toBe(0)
    await release()
    expect(offsetsOf(await look())).toEqual({ a: [1], b: [2], all: [1, 2] })
    expect(await horizons()).toBe(1)
  })

  describe.each(['refresh_backlog', 'claim_backlog', 'first_pages'])('right before %s', (step) => {
    beforeEach(async () => {
      await world.publishFor(['a'])
      // left by an earlier drain
      await world.sql(
        `insert into millrace.backlog (webhook_id) select id from millrace.webhooks where tenant = 'b'`,
      )
    })

    it('N6: an event that commits does not wait for the earlier horizon', async () => {
      const work = await lookStopped(step, () => world.publishFor(['b', 'a']))
      const b = step === 'first_pages' ? undefined : [2]
      expect(offsetsOf(work)).toEqual({ a: [1, 3], b, all: [1, 2, 3] })
      expect([work, ...work.pages.values()].filter(({ held }) => held)).toEqual([])
    })

    it('S1: no page passes a publish that begins and stays open', async () => {
      let open: Held | undefined
      const work = await lookStopped(step, async () => {
        open = await publishAndHold('a')
        await world.publishFor(['b', 'a'])
      })
      await open!.commit()
      expect(offsetsOf(work)).toEqual({ a: [1], all: [1] })
      for (const page of work.pages.values()) expect(page).toMatchObject({ next: 1, more: false, held: true })
      expect(work.held).toBe(step !== 'first_pages')
      await release()
      expect(offsetsOf(await look())).toEqual({ a: [1, 2, 4], b: [3], all: [1, 2, 3, 4] })
    })
  })

  it('a claim computes the horizon once for all webhooks that an open publish holds back', async () => {
    const open = await publishAndHold('a')
    await world.publishFor(['a', 'b'])
    await world.sql('insert into millrace.backlog (webhook_id) select id from millrace.webhooks')
    const horizons = await countHorizons()
    const claimed = await world.sql(
      `select o_ids, o_held from millrace.claim_backlog(gen_random_uuid(), 1000, 5, 60000, ${keyIdsInSql}, array[''], '{}')`,
    )
    await open.rollback()
    expect(claimed).toEqual([{ o_ids: [], o_held: true }])
    expect(await horizons()).toBe(1)
  })

  it.for([
    { ends: 'with the stream', request: {}, a: [1, 2, 3], page: { next: 4, more: false } },
    { ends: 'at its number of events', request: { pageEvents: 2 }, a: [1, 2], page: { next: 2, more: true } },
    { ends: 'at once, without room', request: { tenantEvents: 0 }, a: [], page: { next: 0, more: true } },
    {
      ends: 'with the event that fills it',
      request: { pageBytes: 3_300 },
      a: [1, 2],
      page: { next: 2, more: true },
    },
  ])('S1: a first page ends $ends', async ({ request, a, page }) => {
    await world.sql(`update millrace.webhooks set state = 'paused' where tenant is distinct from 'a'`)
    const event = { type: 'a', key: 'k', dataText: JSON.stringify('é'.repeat(1_000)) }
    await publishEvents(
      world.db,
      'orders',
      ['a', 'a', 'a', 'b'].map((tenant) => ({ ...event, tenant })),
    )
    const work = await look(request)
    expect(offsetsOf(work)).toEqual({ a })
    expect([...work.pages.values()]).toMatchObject([{ ...page, events: a.map(() => event) }])
  })

  it('W4: webhooks take turns, although their events came together', async () => {
    await world.publishFor(['a', 'b'])
    const claimed = new Set<string>()
    for (let turn = 0; turn < 3; turn++) {
      claimed.add((await look({ limit: 1 })).webhooks[0]!.id)
      await release()
    }
    expect(claimed.size).toBe(3)
  })

  it('a claim only moves a webhook in the backlog if it was there before', async () => {
    const lastId = async () =>
      (await world.sql('select last_value from millrace.backlog_id_seq'))[0]!.last_value
    await world.sql('alter sequence millrace.backlog_id_seq restart with 101')
    await world.publishFor(['a'])
    expect((await look()).webhooks).toHaveLength(2)
    expect(await lastId()).toBe('102')
    await release()
    await look()
    expect(await lastId()).toBe('104')
  })
})

it('N6: a look finds the first target, run, schedule and erasure, which have come since the one before', async () => {
  await world.sql(`insert into millrace.timers (at) values ('2100-01-01Z')`)
  const timers = { now: expect.any(Number), rows: [Date.UTC(2100, 0)] }
  expect(await look()).toMatchObject({ targets: [], scheduleInMs: null, erases: false, timers })
  const deployment = await deploy()
  expect(await look({ deployment })).toMatchObject({ targets: [], timers: { rows: [] } })
  const store = createMillrace({ db: world.db, webhooks: { targets: { allowInsecure: true } } })
  await store.queue('pushed').configure({ target: { url: world.receiver.url } })
  await store.queue('pushed').send({ data: 1 })
  await store.schedules.put('yearly', { cron: '@yearly', target: { kind: 'queue', name: 'pushed' }, data: 1 })
  await world.publishFor(['a'])
  await world.sql(`select millrace.begin_tenant_erasure('b')`)
  expect(await look({ deployment })).toMatchObject({
    targets: [{ name: 'pushed' }, { name: 'on-orders' }],
    scheduleInMs: expect.any(Number),
    erases: true,
  })
})
