import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createSystemPorts, systemClock } from '../../../src/base/ports/system-ports.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import {
  claimWebhooks,
  tokensOfWorker,
  unrouted,
  type Claim,
  type ClaimScope,
} from '../../../src/webhooks/engine/claim/claim.ts'
import { pageId } from '../../../src/webhooks/engine/claim/tenant-pages.ts'
import { pauseWebhook, resumeWebhook } from '../../../src/webhooks/registry/set-state.ts'
import { countStatements, kindOf } from './support/counting-db.ts'
import { startMember } from './support/fleet.ts'
import { createScriptedEndpoint } from './support/script.ts'
import { createWorld, type World } from './support/world.ts'
import { keyIds } from '../../support/encryption.ts'

describe('events of many tenants', () => {
  let world: World
  beforeEach(async () => {
    world = await createWorld()
  })
  afterEach(() => world.close())

  let published = 0
  const publish = async (...tenants: (string | null)[]) => {
    const events = tenants.map((tenant) => ({ type: 'a', dataText: String(published++), tenant }))
    return (await publishEvents(world.db, 'orders', events)).offsets
  }
  const tenantsOf = (count: number) => Array.from({ length: count }, (_, n) => `t${n}`)
  let newToken = tokensOfWorker()
  const claim = async (scope: ClaimScope, routed?: Claim['routed'], limit = 100) => {
    const lease = { token: newToken(), leaseMs: 30_000, limit, environment: null, keyIds }
    const read = { events: 32, bytes: 1_000_000, positions: {} }
    const claimed = await claimWebhooks(world.db, { scope, ...(routed && { routed }), ...lease, read })
    return { ...claimed, tenants: claimed.webhooks.map(({ tenant }) => tenant) }
  }
  const idsOf = async (tenant: string): Promise<string[]> =>
    (await world.sql<{ id: string }>('select id from millrace.webhooks where tenant = $1', [tenant])).map(
      ({ id }) => id,
    )
  const received = (path: string) =>
    world.receiver.requests
      .filter((request) => request.path === path)
      .map(({ body }) => (JSON.parse(String(body)) as { data: number }).data)

  it('take statements by the page, not by the customer', async () => {
    const tenants = tenantsOf(300)
    for (const tenant of tenants) await world.webhook({ tenant })
    await publish(...tenants, ...tenants)
    const { db, statements, underWay } = countStatements(world.db)
    const clock = world.drivenClock()
    world.start({ db, ports: { ...createSystemPorts(), clock } })
    await expect
      .poll(async () => {
        if (underWay() === 0) await clock.advance(20)
        return world.receiver.requests.length
      })
      .toBe(600)
    const kinds = statements.map(kindOf)
    expect(kinds.filter((kind) => kind === 'read').length).toBeLessThanOrEqual(3)
    expect(kinds.filter((kind) => kind === 'claim').length).toBeLessThanOrEqual(15)
  })

  it('W1: are claimed by the tenants of what is new, and each claim goes on where the last one ended', async () => {
    for (const tenant of tenantsOf(5)) await world.webhook({ tenant, from: 'now' })
    const before = await claim({ streams: 'all' })
    expect(before.webhooks).toEqual([])
    const [streamId] = before.routed.keys()
    const streams = [streamId!]
    await publish('t3', null, 't1', 'nobody', 't3')
    const first = await claim({ streams }, before.routed, 1)
    expect(first.tenants).toEqual(['t3'])
    // what did not fit is found by the next one
    const second = await claim({ streams }, first.routed)
    expect(second.tenants).toEqual(['t1'])
    const [offset] = await publish('t1', 't4')
    const third = await claim({ streams }, second.routed)
    expect(third.tenants).toEqual(['t4'])
    // the worker that holds the other one is told, and no other worker
    expect(third.busy).toEqual([[second.webhooks[0]!.id, offset]])
    expect((await claim({ streams }, third.routed)).busy).toEqual([])
    newToken = tokensOfWorker()
    expect((await claim({ streams }, second.routed)).busy).toEqual([])
  })

  it('W1: are all found by a worker that starts with many customers, the earliest first', async () => {
    const named = (letter: string, count: number) =>
      Array.from({ length: count }, (_, n) => letter + (n + 10))
    const [earlier, found, later] = [named('e', 20), named('a', 2), named('l', 20)]
    for (const tenant of [...earlier, ...found, ...later]) await world.webhook({ tenant })
    await publish(...earlier, ...found, ...later)
    const claims: (string | null)[][] = []
    for (let routed: Claim['routed'] | undefined; claims.at(-1)?.length !== 0;) {
      const claimed = await claim({ streams: 'all' }, routed, 2)
      claims.push(claimed.tenants)
      routed = claimed.routed
    }
    expect(claims.slice(0, 2)).toEqual([earlier.slice(0, 2), earlier.slice(2, 4)])
    expect(claims.flat().toSorted()).toEqual([...found, ...earlier, ...later])
  })

  it('are taken from the first one on, if a starting worker finds it', async () => {
    for (const tenant of tenantsOf(4)) await world.webhook({ tenant })
    const offsets = await publish(...tenantsOf(4))
    const started = await claim({ streams: 'all' }, undefined, 2)
    expect(started.tenants).toEqual(['t0', 't1'])
    // so the next claim doesn't look for earlier events
    expect([...started.routed.values()]).toEqual([offsets[1]])
  })

  it('W1: go to other webhooks while somebody else is claiming the first ones', async () => {
    for (const tenant of tenantsOf(4)) await world.webhook({ tenant, from: 'now' })
    const before = await claim({ streams: 'all' })
    await publish(...tenantsOf(4))
    let meanwhile: Claim | undefined
    await world.db.transaction(async ({ drizzle }) => {
      await drizzle.execute(`select id from millrace.webhooks where tenant in ('t0', 't1') for update`)
      const { tenants, ...claimed } = await claim({ streams: 'all' }, before.routed, 2)
      expect(tenants).toEqual(['t2', 't3'])
      meanwhile = claimed
    })
    // the first ones were not claimed after all
    expect(meanwhile).toMatchObject({ held: true, nextDueInMs: 1000 })
    expect((await claim({ streams: 'all' }, meanwhile!.routed)).tenants).toEqual(['t0', 't1'])
  })

  /** Three customers, of whom the first is being served. */
  async function withLease(): Promise<{ streamId: number; offset: number; routed: Claim['routed'] }> {
    for (const tenant of tenantsOf(3)) await world.webhook({ tenant })
    const [offset] = await publish('t0')
    const { routed, webhooks } = await claim({ streams: 'all' })
    return { streamId: webhooks[0]!.streamId, offset: offset!, routed }
  }
  const publishOpenly = (tenant: string) =>
    world.transaction(
      `select millrace.append('orders', '{t}', '{null}', '{1}', '{null}', null, null, '{${tenant}}')`,
    )

  it("are claimed without a look at the server's locks, if they follow an earlier claim without a gap", async () => {
    const { streamId, routed } = await withLease()
    const offsets = await publish('t1', 't2')
    await world.sql('alter function millrace.horizon rename to gone')
    const next = await claim({ streams: [streamId] }, routed)
    expect(next).toMatchObject({
      tenants: ['t1', 't2'],
      held: false,
      routed: new Map([[streamId, offsets[1]]]),
    })
    expect(next.pages.size).toBe(2)
  })

  it.each([
    ['what the last claim returned', 0],
    ['an offset that is too high', 1],
  ])('W1: wait behind an open publish, if a claim is given %s', async (_, ahead) => {
    const { streamId, offset } = await withLease()
    await publishOpenly('t1')
    await publish('t1')
    const { held, webhooks, pages } = await claim(
      { streams: [streamId], webhooks: await idsOf('t1') },
      new Map([[streamId, offset + ahead]]),
    )
    expect({ held, webhooks }).toMatchObject({ held: true, webhooks: [{ tenant: 't1', offset }] })
    expect(pages.get(pageId({ streamId, tenant: 't1' }, offset))).toMatchObject({
      events: [],
      horizon: offset,
    })
  })

  it('W1: wait behind an open publish, after the sequence was set back to the last event', async () => {
    for (const tenant of tenantsOf(2)) await world.webhook({ tenant })
    const [offset] = await publish('t0')
    await (await publishOpenly('t1')).query('rollback')
    const { routed } = await claim({ streams: 'all' })
    await world.sql(`select setval('millrace.event_offset', max("offset")) from millrace.events`)
    await publishOpenly('t1')
    await publish('t1')
    expect(await claim({ streams: 'all' }, routed)).toMatchObject({ held: true, webhooks: [] })
    expect((await claim({ streams: 'all', webhooks: await idsOf('t1') })).webhooks).toMatchObject([
      { offset },
    ])
  })

  it('are claimed without reading all leases once for each stream', async () => {
    await withLease()
    const scansFor = async (streams: number): Promise<number> => {
      const session = await world.transaction(
        `select from millrace.claim_webhooks_and_events(false, array(select generate_series(1, ${streams})),
          '{}', '{}', gen_random_uuid(), 1000, false, 0, 0, null, '{}', '{}', 0, 0, '{}')`,
      )
      const { rows } = await session.query<{ scans: number }>(
        `select pg_stat_get_xact_numscans('millrace.webhook_leases'::regclass)::integer as scans`,
      )
      return rows[0]!.scans
    }
    expect(await scansFor(20)).toBe(await scansFor(1))
  })

  it('W1: are not passed while they are uncommitted, by a worker that looks for the earliest one', async () => {
    for (const tenant of tenantsOf(2)) await world.webhook({ tenant })
    const [streamId] = (await claim({ streams: 'all' })).routed.keys()
    await publish('nobody')
    const open = await publishOpenly('t0')
    await publish('t1')
    const { routed } = await claim({ streams: 'all' }, new Map([[streamId!, unrouted]]))
    await open.query('commit')
    expect((await claim({ streams: [streamId!] }, routed)).tenants).toEqual(['t0', 't1'])
  })

  it.each([1, 7, 8, 70])('have their last one as the head of a claim, of %i', async (count) => {
    const { streamId, routed } = await withLease()
    const offsets = await publish(...Array.from({ length: count }, () => 't1'))
    const { webhooks } = await claim({ streams: [streamId] }, routed)
    expect(webhooks).toMatchObject([{ tenant: 't1', head: offsets.at(-1) }])
  })

  it('W1: that are committed below others of their tenant are not skipped', async () => {
    await world.webhook({ path: '/acme', tenant: 'acme', ordering: 'none' })
    world.start()
    await publish('acme')
    await world.receiver.waitFor(1)
    let late = NaN
    await world.db.transaction(async ({ drizzle }) => {
      late = published
      const event = { type: 'a', dataText: String(published++), tenant: 'acme' }
      await publishEvents(world.db, 'orders', [event], { tx: drizzle })
      await publish('acme', 'acme')
      // claims see those, and that they lie above the horizon
      await world.webhook({ path: '/other', tenant: 'other', from: 'start' })
      await publish('other')
    })
    await world.receiver.waitFor((all) => all.length === 5, 20_000)
    expect(received('/acme').toSorted()).toEqual([late - 1, late, late + 1, late + 2])
  })

  it('W1: that come while a webhook is being given back are delivered, again and again', async () => {
    await world.webhook({ path: '/acme', tenant: 'acme', ordering: 'stream' })
    await world.webhook({ path: '/busy', tenant: 'busy' })
    world.start({ engine: { flushMs: 5 } })
    const first = published
    for (let n = 1; n <= 60; n++) {
      await publish('acme', 'busy')
      // now before its outcome is written, now while it is, now after
      await world.receiver.waitFor(() => received('/acme').length >= n - (n % 3), 20_000)
    }
    await world.receiver.waitFor(() => received('/acme').length === 60, 20_000)
    expect(received('/acme')).toEqual(Array.from({ length: 60 }, (_, n) => first + 2 * n))
  })

  it('W1: that a claim sees before their wake arrives are read', async () => {
    await world.webhook({ tenant: 'acme', ordering: 'none' })
    const [first] = await publish('acme')
    const { history, deliveryFor } = createScriptedEndpoint(systemClock, (_id, offset) =>
      offset === first ? ['hangs'] : [],
    )
    const { engine, stop } = startMember({ name: 'one', db: world.db, delivery: deliveryFor('one') })
    world.onClose(() => stop())
    await world.until('select 1', () => history.length === 1)
    await publish('acme')
    await engine.claim({ streams: 'all' })
    await world.until('select 1', () => history.length === 2)
  })

  it('W1, W3: wait for a webhook that was paused, which then reads its own alone', async () => {
    const { id } = await world.webhook({ path: '/acme', tenant: 'acme', ordering: 'stream' })
    await world.webhook({ path: '/other', tenant: 'other' })
    await pauseWebhook(world.db, id, { clock: createSystemPorts().clock })
    const { db, statements } = countStatements(world.db)
    world.start({ db })
    const others = Array.from({ length: 1_500 }, () => 'nobody')
    await publish('acme', ...others)
    await publish('acme', ...others, 'other')
    await world.receiver.waitFor(() => received('/other').length === 1, 20_000)
    const before = statements.length
    await resumeWebhook(world.db, id)
    await world.receiver.waitFor(() => received('/acme').length === 2, 20_000)
    expect(received('/acme')).toEqual([0, 1_501].map((n) => received('/other')[0]! - 3_002 + n))
    // of the four pages in between, at most the last is looked at, for what comes next
    const pages = statements.slice(before).filter((text) => text.includes('"read_events"'))
    expect(pages.length).toBeLessThanOrEqual(1)
  })
})
