import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { EngineSettings } from '../../../src/webhooks/engine/limits/settings.ts'
import { cheapestReadsOf, readsOf } from '../../support/reads-of.ts'
import {
  addEvents,
  addWebhooks,
  claimAsDrain,
  createClaimer,
  finish,
  streamIdOf,
} from './support/customers.ts'
import { startMember } from './support/fleet.ts'
import { createScriptedEndpoint, type Act } from './support/script.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

const count = (ids: string[], name: string) => ids.filter((id) => id.startsWith(name)).length
const makeDue = (name: string) =>
  world.sql('update millrace.webhooks set due_at = now() where id ^@ $1', [name])
const fill = () => world.sql(`select millrace.refresh_backlog(null, '36 hours', '{}')`)
const backlog = () => world.sql('select webhook_id from millrace.backlog')

describe('W4: turns', () => {
  it('go to new events, retries and the backlog in each claim', async () => {
    for (const name of ['new', 'retry', 'old']) await addWebhooks(world, { name, count: 100 })
    await makeDue('retry')
    await addEvents(world, { name: 'old', count: 100 })
    await fill()
    await addEvents(world, { name: 'new', count: 100 })
    const { ids } = await createClaimer(world, 20).claim()
    expect(['new', 'retry', 'old'].map((name) => count(ids, name))).toEqual([10, 5, 5])
  })

  it('go to a tenant, to retries and to a fan-out in a drain', async () => {
    await addWebhooks(world, { name: 'retry', count: 100 })
    await addWebhooks(world, { name: 'all', count: 100, tenant: 'null' })
    await addWebhooks(world, { name: 'new' })
    await makeDue('retry')
    await addEvents(world, { name: 'nobody' })
    await fill()
    await addEvents(world, { name: 'new' })
    const ids = await claimAsDrain(world, 7)
    expect(['new', 'retry', 'all'].map((name) => count(ids, name))).toEqual([1, 3, 3])
  })

  it.each([
    ['tenants', { tenant: 'null' }, {}],
    ['webhooks for all', {}, { tenant: 'null' }],
  ])('go to the retries of %s, while the other kind has no room', async (_, many, one) => {
    await addWebhooks(world, { name: 'many', count: 300, ...many })
    await makeDue('many')
    await addWebhooks(world, { name: 'one', ...one })
    await makeDue('one')
    expect((await createClaimer(world, 5).claim({ streams: [] })).ids).toContain('one1')
  })

  it('go to a tenant and to another stream during a fan-out', async () => {
    const other = { name: 'other', stream: `'other'`, tenant: 'null' }
    for (const group of [{ name: 'all', count: 1_500, tenant: 'null' }, { name: 'old' }, other])
      await addWebhooks(world, group)
    const { claim, work } = createClaimer(world, 100)
    await addEvents(world, { name: 'nobody' })
    const first = await claim({ streams: [await streamIdOf(world)] })
    expect(first.more).toBe(true)
    await finish(world, first.ids)
    await addEvents(world, { name: 'old' })
    await fill()
    await addEvents(world, other)
    const claims = await work()
    expect(claims[0]).toEqual(expect.arrayContaining(['old1', 'other1']))
    expect(count(claims.flat(), 'all')).toBe(1_500)
    expect(await backlog()).toEqual([])
  })

  it.each([
    ['a tenant', {}],
    ['all', { tenant: 'null' }],
  ])(
    'go to each of 700 streams with a webhook for %s, beside a stream that is always behind',
    async (_, kind) => {
      const [busy, quiet] = [
        { name: 'busy', count: 300 },
        { name: 'quiet', count: 700, stream: `'s' || n`, ...kind },
      ]
      for (const group of [busy, quiet]) await addWebhooks(world, group)
      const { claim, work } = createClaimer(world, 100)
      await work()
      for (const group of [busy, quiet]) await addEvents(world, group)
      let served = 0
      for (let n = 0; n < 60 && served < 700; n++) {
        const { ids } = await claim()
        served += count(ids, 'quiet')
        await finish(world, ids)
        await addEvents(world, busy)
      }
      expect(served).toBe(700)
    },
  )

  it.each([
    ['a tenant', {}],
    ['all', { tenant: 'null' }],
  ])('go to a retry for %s, if a locked webhook would get the last lane', async (_, kind) => {
    await addWebhooks(world, { name: 'locked', ...kind })
    await addWebhooks(world, { name: 'retry', stream: `'other'`, ...kind })
    const { claim, work } = createClaimer(world, 1)
    await work()
    await addEvents(world, { name: 'locked' })
    await makeDue('retry')
    await world.transaction(`select from millrace.webhooks where id = 'locked1' for update`)
    const streams = [await streamIdOf(world)]
    // each claim has an even chance
    let last = await claim({ streams })
    for (let n = 0; n < 50 && last.more && last.ids.length === 0; n++) last = await claim({ streams })
    expect(last.ids).toEqual(['retry1'])
  })

  it('go past retries whose timeouts are too long for a drain', async () => {
    for (const name of ['long', 'short']) await addWebhooks(world, { name, count: 50 })
    await world.sql(`update millrace.webhooks set timeout_ms = 90000, due_at = now() where id ^@ 'long'`)
    await addEvents(world, { name: 'short', count: 50 })
    expect(count(await claimAsDrain(world, 100), 'short')).toBe(50)
  })

  it('go past 600 webhooks whose secrets are unreadable', async () => {
    await addWebhooks(world, { name: 'sealed', count: 600 })
    await world.sql(
      `insert into millrace.webhook_secrets (id, webhook_id, sealed) select id, id, 'v1.other.x' from millrace.webhooks`,
    )
    await makeDue('sealed')
    await addWebhooks(world, { name: 'clear' })
    await makeDue('clear')
    expect(await createClaimer(world, 5).claim()).toMatchObject({ ids: ['clear1'], more: false })
  })

  it('N6: go past a webhook that stays locked, and come back to it', async () => {
    for (const name of ['locked', 'late']) await addWebhooks(world, { name })
    const { claim, work } = createClaimer(world, 10)
    await work()
    for (const group of [{ name: 'locked' }, { name: 'nobody', count: 12_000 }, { name: 'late' }])
      await addEvents(world, group)
    const lock = await world.transaction(`select from millrace.webhooks where id = 'locked1' for update`)
    expect((await work({ streams: [await streamIdOf(world)] })).flat()).toEqual(['late1'])
    expect(await claim()).toMatchObject({ held: true, more: false })
    await lock.query('rollback')
    expect((await claim()).ids).toEqual(['locked1'])
  })
})

describe('a forwarder in driven time', () => {
  function start(plan: (id: string) => Act[], settings: Partial<EngineSettings>, pollMs?: number) {
    const clock = world.drivenClock()
    const { history, deliveryFor } = createScriptedEndpoint(clock, plan)
    const member = startMember({
      name: 'one',
      db: world.db,
      delivery: deliveryFor('one'),
      settings,
      clock,
      pollMs,
    })
    world.onClose(() => member.stop())
    async function pass(ms: number): Promise<void> {
      for (let passed = 0; passed < ms; passed += 100) {
        await expect.poll(member.counting.underWay, { interval: 1 }).toBe(0)
        await clock.advance(100)
      }
    }
    return { history, pass, wake: member.wake }
  }

  it.each([
    ['for all', 'null', 1],
    ['of a tenant', `'acme'`, 1],
    ['of a tenant', `'acme'`, null],
  ])(
    'W4: gives a turn to more webhooks %s (%s) than it has lanes, with the rate limit %s',
    async (_, tenant, rate) => {
      const webhooks = tenant !== 'null' && rate !== null ? 12 : 4
      await addWebhooks(world, { name: 'w', count: webhooks, tenant })
      await world.sql('update millrace.webhooks set rate_limit = $1', [rate])
      await addEvents(world, { name: 'w', count: 500, tenant })
      const { history, pass } = start(() => ['slow'], { maxLanes: 2 })
      await pass(25_000)
      for (let n = 1; n <= webhooks; n++) {
        const own = history.filter(({ webhookId }) => webhookId === `w${n}`)
        expect(own.length).toBeGreaterThan(0)
        expect(own.map(({ offset }) => offset)).toEqual(own.map((_arrival, at) => at + 1))
        // a rate limit lets two requests go together after a rest
        const gaps = own.slice(2).map(({ begunAt }, at) => begunAt - own[at]!.begunAt)
        expect(Math.min(...gaps)).toBeGreaterThanOrEqual(rate === null ? 240 : 1_000)
      }
    },
  )

  it('N4: polls on time, however often something else wakes it', async () => {
    await addWebhooks(world, { name: 'w' })
    const { history, pass, wake } = start(() => [], {}, 1_000)
    await pass(100)
    await addEvents(world, { name: 'w' })
    for (let n = 0; n < 8; n++) {
      wake('wwh_other')
      await pass(200)
    }
    expect(history).toHaveLength(1)
  })
})

describe('the position of a forwarder', () => {
  it.each([
    ['tenants', {}],
    ['all', { tenant: 'null' }],
  ])('W1: does not go back for one of the webhooks for %s that is a whole stream behind', async (_, kind) => {
    await addWebhooks(world, { name: 'w', count: 10, ...kind })
    const { claim, work, reconnect } = createClaimer(world, 100)
    await work()
    const streams = [await streamIdOf(world)]
    for (let n = 0; n < 20; n++) {
      await addEvents(world, { name: 'w', count: 1_000, tenant: `'w' || (1 + n % 10)` })
      await finish(
        world,
        (await claim({ streams })).ids.filter((id) => id !== 'w1'),
      )
    }
    // as a worker does that stops
    await world.sql('update millrace.webhooks set lease_until = null')
    reconnect()
    const { entries } = await readsOf(world.db, async (db) =>
      expect(await claim(undefined, db)).toMatchObject({ ids: ['w1'], more: false }),
    )
    expect(entries).toBeLessThan(15_000)
  })

  it('W1: starts at the end of a long history, while a check of all webhooks goes in pages', async () => {
    await addWebhooks(world, { name: 'w', count: 11_000 })
    await addEvents(world, { name: 'w', count: 11_000 })
    const behind = ['w1', 'w5000', 'w9999']
    await world.sql('update millrace.webhooks set "offset" = 11000 where id <> all ($1)', [behind])
    expect(await createClaimer(world, 10).claim()).toMatchObject({ ids: ['w1'], more: true })
    // others go on with the check
    expect(await claimAsDrain(world, 10)).toEqual(['w5000'])
    expect((await createClaimer(world, 10).work({ streams: [await streamIdOf(world)] })).flat()).toEqual([
      'w9999',
    ])
    expect(await world.sql('select checked_id from millrace.routed_streams')).toEqual([{ checked_id: null }])
  })

  it("N6: skips the history of a stream that gets its first tenant's webhook", async () => {
    await addWebhooks(world, { name: 'all', tenant: 'null' })
    const { work } = createClaimer(world, 100)
    await work()
    await addEvents(world, { name: 'nobody', count: 30_000, tenant: 'null' })
    await addWebhooks(world, { name: 'first' })
    await addEvents(world, { name: 'first' })
    expect(await work({ streams: [await streamIdOf(world)] })).toEqual([['all1'], ['first1'], []])
  })

  it('W1: stays below new events after a restore has left the sequence behind', async () => {
    await addWebhooks(world, { name: 'w' })
    await addEvents(world, { name: 'nobody', count: 50 })
    await createClaimer(world, 10).work()
    await world.sql(`delete from millrace.events; select setval('millrace.event_offset', 1)`)
    await world.sql('select millrace.continue_offsets(true)')
    await addEvents(world, { name: 'w' })
    expect((await createClaimer(world, 10).claim()).ids).toEqual(['w1'])
  })

  it('is not written by an idle poll', async () => {
    for (const kind of [{}, { name: 'all', stream: `'other'`, tenant: 'null' }]) {
      await addWebhooks(world, { name: 'w', ...kind })
      await addEvents(world, { name: 'w', ...kind })
    }
    const { claim, work, reconnect } = createClaimer(world, 10)
    await work()
    const { buffers } = await cheapestReadsOf(world.db, async (db) => {
      reconnect()
      await claim(undefined, db)
      expect((await db.drizzle.execute('select pg_current_xact_id_if_assigned() as id')).rows).toEqual([
        { id: null },
      ])
    })
    expect(buffers).toBeLessThan(50)
  })

  it('leaves no row in the backlog for a change that brings no work', async () => {
    const { id } = await world.webhook({ tenant: 'acme' })
    expect(await backlog()).toHaveLength(1)
    await createClaimer(world, 10).claim({ streams: [], webhooks: [id] })
    expect(await backlog()).toEqual([])
  })
})
