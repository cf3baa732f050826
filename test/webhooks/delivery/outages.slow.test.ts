import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { sleep } from '../../../src/base/ports/sleep.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { shortLease } from '../../../src/webhooks/engine/limits/settings.ts'
import { kindOf } from './support/counting-db.ts'
import { drain } from './support/drain.ts'
import { createOutageScene, type OutageScene } from './support/outage-scene.ts'
import { createScriptedEndpoint } from './support/script.ts'
import { ageLeases, createWorld, type World } from './support/world.ts'
import { keyIdsInSql } from '../../support/encryption.ts'

let world: World
let scene: OutageScene
beforeEach(async () => {
  world = await createWorld()
  scene = await createOutageScene(world)
})
afterEach(() => world.close())

/** The workers that begin a request in this time. */
async function sendersIn(ms: number): Promise<string[]> {
  return [...new Set((await scene.requestsIn(ms)).map(({ engine }) => engine))]
}

describe('a worker whose lease is overdue', () => {
  it('sends nothing more, saves its outcomes after the outage, and goes on (W1, W5)', async () => {
    const { network, wake } = await scene.start('holder', { leaseMs: 6_000 })
    network.refuse()
    await scene.pass(6_000)
    expect(await sendersIn(3_000)).toEqual([])
    network.heal()
    // as when LISTEN is back before the next flush
    wake('all')
    expect(await sendersIn(1_000)).toEqual(['holder'])
    expect(scene.repeats()).toEqual([])
  })

  it('gives up its outcomes after ten minutes, when an erasure may be over (O3)', async () => {
    const { network } = await scene.start('holder', shortLease)
    network.refuse()
    await scene.pass(1_000)
    await scene.clock.advance(600_000)
    await scene.pass(1_000)
    await ageLeases(world, 600_000)
    network.heal()
    await scene.pass(5_000)
    expect(scene.repeats()).not.toEqual([])
  })

  it('keeps outcomes that the database refuses for a while, and repeats nothing afterwards (D6)', async () => {
    await scene.start('holder', { leaseMs: 2_000 })
    const [stored] = await world.sql<{ offset: string }>('select "offset" from millrace.webhooks')
    await world.sql(
      `alter table millrace.webhooks add constraint stuck check ("offset" <= ${stored!.offset})`,
    )
    await scene.pass(3_000)
    await world.sql('alter table millrace.webhooks drop constraint stuck')
    expect(await sendersIn(4_000)).toEqual(['holder'])
    expect(scene.repeats()).toEqual([])
  })
})

describe('a short lease', () => {
  it('goes to another worker within six seconds, and the first sends nothing when it is back (W1, W5)', async () => {
    const { network } = await scene.start('holder', shortLease)
    await scene.start('other', {})
    network.refuse()
    expect(await sendersIn(6_000)).toEqual(['holder', 'other'])
    network.heal()
    expect(await sendersIn(2_000)).toEqual(['other'])
  })

  it('outlasts each outage, even if another worker reaches the database first (W1)', async () => {
    const holder = await scene.start('holder', shortLease)
    const other = await scene.start('other', {})
    for (let outage = 0; outage < 2; outage++) {
      for (const { network } of [holder, other]) network.refuse()
      await scene.pass(7_000)
      other.network.heal()
      other.wake('all')
      await scene.pass(500)
      holder.network.heal()
      expect(await sendersIn(3_000)).toEqual(['holder'])
    }
    expect(scene.repeats()).toEqual([])
  })

  it('outlasts a transaction that locks its webhook (W1)', async () => {
    await scene.start('holder', shortLease)
    const other = await scene.start('other', shortLease)
    // the lock would hold this up
    await ageLeases(world, 7_000)
    const lock = await world.transaction('select from millrace.webhooks for update')
    await scene.clock.advance(7_000)
    await scene.settle()
    await lock.query('rollback')
    other.wake('all')
    await scene.settle()
    expect(await sendersIn(3_000)).toEqual(['holder'])
    expect(scene.repeats()).toEqual([])
  })

  it("costs a tenant's lone event no claim when it would have ended", async () => {
    await world.sql('delete from millrace.webhooks')
    await world.webhook({ tenant: 'acme' })
    const { counting, wake } = await scene.start('holder', shortLease)
    await world.publishFor(['acme'])
    const { length } = counting.statements
    wake('all')
    await scene.settle()
    await scene.pass(6_000)
    expect(scene.history).toHaveLength(1)
    expect(counting.statements.slice(length).map(kindOf)).toEqual(['claim', 'flush'])
  })

  it('has its grace period with a drain too (W1)', async () => {
    const { network } = await scene.start('holder', shortLease)
    network.refuse()
    await scene.pass(7_000)
    await world.sql('update millrace.webhooks set due_at = now()')
    const claim = `select o_ids as ids from millrace.claim_backlog(gen_random_uuid(), 30000, 1, null, ${keyIdsInSql}, array[''], '{}')`
    expect(await world.sql(claim)).toEqual([{ ids: [] }])
    await scene.pass(2_000)
    expect(await world.sql(claim)).toEqual([{ ids: [expect.any(String)] }])
  })

  it('is renewed beside a flush that gets no answer, and delivery goes on (W1)', async () => {
    const { counting } = await scene.start('holder', shortLease)
    await scene.start('other', shortLease)
    let flushes = 0
    counting.before((text) =>
      kindOf(text) === 'flush' && flushes++ === 0 ? new Promise(() => {}) : undefined,
    )
    await scene.pass(6_000)
    expect(await sendersIn(1_000)).toEqual(['holder'])
    expect(await sendersIn(3_000)).toEqual(['holder'])
    expect(scene.repeats()).toEqual([])
  })

  it('learns of a pause from a renewal beside a flush that gets no answer', async () => {
    const { counting } = await scene.start('holder', shortLease)
    let flushes = 0
    counting.before((text) =>
      kindOf(text) === 'flush' && flushes++ === 0 ? new Promise(() => {}) : undefined,
    )
    await scene.pass(500)
    await world.sql(`update millrace.webhooks set state = 'paused'`)
    await scene.pass(1_750)
    expect(await sendersIn(500)).toEqual([])
  })

  it('is never shortened by a flush that arrives late (W5)', async () => {
    await scene.start('holder', shortLease)
    await world.sql(`update millrace.webhooks set lease_until = now() + interval '1 hour'`)
    await scene.pass(2_000)
    expect(
      await world.sql(`select from millrace.webhooks where lease_until > now() + interval '30 minutes'`),
    ).toHaveLength(1)
  })

  it('plans no drain for each of its renewals, and the first drain after its end delivers (N6)', async () => {
    const { network } = await scene.start('holder', shortLease)
    const ports = createSystemPorts()
    const delivery = createScriptedEndpoint(ports.clock, () => []).deliveryFor('drain')
    const run = () =>
      drain({ db: world.db, ports, environment: null, budgetMs: 50_000, cause: 'write', delivery })
    await ageLeases(world, -10_000)
    expect((await run()).nextDueInMs).toBeGreaterThan(25_000)
    network.refuse()
    await ageLeases(world, 60_000)
    expect((await run()).webhooks).toBeGreaterThan(0)
  })

  it('grows while every answer of the database takes longer than it lasts (W1)', async () => {
    const { counting } = await scene.start('holder', shortLease)
    await scene.start('other', shortLease)
    counting.after(() => sleep(scene.clock, 3_500))
    await scene.pass(12_000)
    expect(await sendersIn(2_000)).toEqual(['holder'])
    expect(scene.repeats()).toEqual([])
  })
})
