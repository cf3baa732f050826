import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { sleep } from '../../../src/base/ports/sleep.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { claimWebhooks, readWebhooks, type ClaimRequest } from '../../../src/webhooks/engine/claim/claim.ts'
import { drain } from './support/drain.ts'
import { writeOutcomes, type DeliveryRow } from '../../../src/webhooks/engine/save/write-outcomes.ts'
import { createGate } from '../../support/receiver.ts'
import { kindOf } from './support/counting-db.ts'
import { flushPart } from './support/flush-part.ts'
import { heldUp } from './support/held-up.ts'
import { startMember } from './support/fleet.ts'
import { createScriptedEndpoint, type Act } from './support/script.ts'
import { ageLeases, createWorld, type World } from './support/world.ts'
import { keyIds, keyIdsInSql } from '../../support/encryption.ts'

const ports = createSystemPorts()

describe('races at the database', () => {
  let world: World
  beforeEach(async () => {
    world = await createWorld()
  })
  afterEach(() => world.close())

  const claim = (request: Partial<ClaimRequest> = {}, db = world.db) =>
    claimWebhooks(db, {
      scope: { streams: 'all' },
      token: crypto.randomUUID(),
      leaseMs: 30_000,
      limit: 10,
      environment: null,
      keyIds,
      ...request,
    })

  function row(offset: number, state: DeliveryRow['state']): DeliveryRow {
    return { offset, unit: 'k', state, attempts: 1, delayMs: 0, status: null, error: null, answer: null }
  }

  it('a flush while the webhook is being changed says that it is busy, and stands when repeated (W4)', async () => {
    const { id } = await world.webhook()
    await world.publish(['k', 'k'])
    const token = crypto.randomUUID()
    await claim({ token })
    const admin = await world.transaction('update millrace.webhooks set rate_limit = 5')
    const flush = flushPart(id, token, {
      offset: 2,
      rows: [row(1, 'retrying'), row(2, 'blocked')],
      failed: true,
    })
    expect(await writeOutcomes(world.db, [flush], 30_000)).toEqual({ held: [], busy: [id] })
    expect(await world.sql('select from millrace.deliveries')).toEqual([])
    await admin.query('commit')
    const { held } = await writeOutcomes(world.db, [flush], 30_000)
    expect(held).toMatchObject([{ webhookId: id, state: 'active' }])
  })

  it('a flush whose webhook is changed after its snapshot promotes all the same', async () => {
    const { id } = await world.webhook()
    const token = crypto.randomUUID()
    await world.publish(['k', 'k'])
    await claim({ token })
    const rows = [row(1, 'retrying'), row(2, 'blocked')]
    await writeOutcomes(world.db, [flushPart(id, token, { offset: 2, rows })], 30_000)
    const flush = flushPart(id, token, { rows: [row(1, 'gone')], promote: ['k'], offset: 2 })
    const overtaken = await heldUp(
      world,
      (db) => writeOutcomes(db, [flush], 30_000),
      () => world.sql('update millrace.webhooks set rate_limit = 7'),
    )
    expect(overtaken).toMatchObject({ held: [{ webhookId: id }], busy: [] })
    expect(overtaken.held[0]!.dueInMs).toBeLessThanOrEqual(0)
    expect(await world.sql('select "offset"::integer, state from millrace.deliveries')).toEqual([
      { offset: 2, state: 'retrying' },
    ])
  })

  it('a flush that is repeated because its answer was lost changes nothing twice', async () => {
    const { id } = await world.webhook()
    const token = crypto.randomUUID()
    await world.publish(['k', 'k', 'k'])
    await claim({ token })
    const first = [row(1, 'retrying'), row(2, 'blocked'), row(3, 'blocked')]
    await writeOutcomes(world.db, [flushPart(id, token, { offset: 3, rows: first })], 30_000)
    const flush = flushPart(id, token, { offset: 3, rows: [row(1, 'gone')], promote: ['k'] })
    for (let times = 0; times < 2; times++) await writeOutcomes(world.db, [flush], 30_000)
    expect(await world.sql('select "offset"::integer, state from millrace.deliveries order by 1')).toEqual([
      { offset: 2, state: 'retrying' },
      { offset: 3, state: 'blocked' },
    ])
  })

  it('a flush of one that lost its lease changes nothing, beside one that holds its own (W5)', async () => {
    const [a, b] = [await world.webhook({ path: '/a' }), await world.webhook({ path: '/b' })]
    await world.publish(['k'])
    const token = crypto.randomUUID()
    await claim({ token })
    const lost = flushPart(a.id, crypto.randomUUID(), {
      offset: 1,
      rows: [row(1, 'dead')],
      disable: 'no',
      promote: ['k'],
      release: true,
      log: [
        { offset: 1, attempt: 1, outcome: 'dead', durationMs: 1, status: 500, error: null, answer: null },
      ],
    })
    const result = await writeOutcomes(world.db, [lost, flushPart(b.id, token, { offset: 1 })], 30_000)
    expect(result).toMatchObject({ held: [{ webhookId: b.id }], busy: [] })
    const [untouched] = await world.sql(
      'select "offset"::integer, state, lease_token from millrace.webhooks where id = $1',
      [a.id],
    )
    expect(untouched).toEqual({ offset: 0, state: 'active', lease_token: token })
    expect(await world.sql('select from millrace.deliveries')).toEqual([])
    expect(await world.sql('select from millrace.attempts')).toEqual([])
  })

  it('texts that Postgres cannot store are cleaned, not refused for all webhooks (W4)', async () => {
    const { id } = await world.webhook()
    await world.publish(['k'])
    const token = crypto.randomUUID()
    await claim({ token })
    const rows = [{ ...row(1, 'retrying'), error: 'half \ud83d', answer: 'nul \0 here' }]
    await writeOutcomes(world.db, [flushPart(id, token, { rows })], 30_000)
    expect(await world.sql('select last_error, last_answer from millrace.deliveries')).toEqual([
      { last_error: 'half \ufffd', last_answer: 'nul  here' },
    ])
  })

  it('a webhook that another transaction is changing is claimed a moment later', async () => {
    const { id } = await world.webhook()
    await world.publish(['k'])
    const admin = await world.transaction('update millrace.webhooks set rate_limit = 5')
    const missed = await claim()
    expect(missed.webhooks).toEqual([])
    expect(missed.nextDueInMs).toBeLessThanOrEqual(1_000)
    await admin.query('commit')
    expect((await claim()).webhooks.map((webhook) => webhook.id)).toEqual([id])
  })

  it('a claim that is overtaken by all that another worker does takes nothing: it knows the deliveries of before (W3)', async () => {
    const { id } = await world.webhook()
    // the other worker would wait for the claim that stores the stream's first position
    await claim()
    await world.publish(['k', 'k'])
    const another = async (): Promise<void> => {
      const token = crypto.randomUUID()
      await claim({ token })
      const rows = [row(1, 'retrying')]
      await writeOutcomes(world.db, [flushPart(id, token, { offset: 1, rows, release: true })], 30_000)
    }
    const overtaken = await heldUp(world, (db) => claim({}, db), another, 'SKIP LOCKED')
    expect(overtaken.webhooks).toEqual([])
    expect(overtaken.nextDueInMs).toBeLessThanOrEqual(1_000)
    const [now] = (await claim()).webhooks
    expect(now).toMatchObject({ id, offset: 1, units: ['k'] })
  })

  it('a claim takes no webhook that another worker has finished since it was found behind', async () => {
    const { id } = await world.webhook()
    await world.publish(['k'])
    const another = async (): Promise<void> => {
      const token = crypto.randomUUID()
      await claim({ token })
      await writeOutcomes(world.db, [flushPart(id, token, { offset: 1, release: true })], 30_000)
    }
    expect((await heldUp(world, (db) => claim({}, db), another)).webhooks).toEqual([])
  })

  it('a claim that saw a lease run out takes nothing when its holder writes after all (W3)', async () => {
    const { id } = await world.webhook()
    await world.publish(['k', 'k'])
    const token = crypto.randomUUID()
    await claim({ token })
    await world.sql(`update millrace.webhooks set lease_until = now() - interval '1 second'`)
    const flush = flushPart(id, token, {
      renew: false,
      offset: 2,
      rows: [row(1, 'retrying'), row(2, 'blocked')],
    })
    const { webhooks } = await heldUp(
      world,
      (db) => claim({}, db),
      () => writeOutcomes(world.db, [flush], 30_000),
      'SKIP LOCKED',
    )
    expect(webhooks).toEqual([])
    const [left] = await world.sql<{ token: string }>('select lease_token as token from millrace.webhooks')
    expect(left).toEqual({ token })
  })

  it("a drain's claim takes no webhook that another worker has leased since it was found (W3)", async () => {
    await world.webhook()
    await world.publish(['k'])
    const look = `select o_ids, o_held from millrace.claim_backlog(gen_random_uuid(), 1000, 5, 60000, ${keyIdsInSql}, array[''], '{}')`
    const { rows } = await heldUp(
      world,
      (db) => db.drizzle.execute(look),
      () => claim(),
      'SKIP LOCKED',
    )
    expect(rows).toEqual([{ o_ids: [], o_held: true }])
  })

  it('of ten claims at once, one gets the webhook', async () => {
    await world.webhook()
    await world.publish(['k'])
    const claims = await Promise.all(Array.from({ length: 10 }, () => claim()))
    expect(claims.flatMap(({ webhooks }) => webhooks)).toHaveLength(1)
  })

  it('a webhook left saturated, with nothing in trouble any more, is claimed again (W1)', async () => {
    const { id } = await world.webhook({ ordering: 'stream' })
    await world.publish(['k'])
    // what a worker leaves that dies between the flush of the last retry and the next one
    await world.sql('update millrace.webhooks set saturated = true')
    expect((await claim()).webhooks.map((webhook) => webhook.id)).toEqual([id])
  })

  it('what a worker that died had recorded beyond the offset is not taken from the stream again (W1, W3)', async () => {
    const { id } = await world.webhook()
    const [, retrying, dead, blocked, unordered] = await world.publish(['a', 'b', 'c', 'b', null, 'a'])
    const later = `now() + interval '1 hour'`
    await world.sql(
      `insert into millrace.deliveries (webhook_id, "offset", unit, state, attempts, due_at) values
       ($1, $2, 'b', 'retrying', 2, ${later}), ($1, $3, 'c', 'dead', 3, null), ($1, $4, 'b', 'blocked', 0, null),
       ($1, $5, null, 'retrying', 1, ${later})`,
      [id, retrying, dead, blocked, unordered],
    )
    await world.sql(`update millrace.webhooks set due_at = ${later}`)
    const before = await world.sql('select * from millrace.deliveries order by "offset"')
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    await drain({
      db: world.db,
      ports,
      environment: null,
      budgetMs: 20_000,
      delivery: endpoint.deliveryFor('drain'),
    })
    expect(endpoint.history.map(({ offset }) => offset)).toEqual([1, 6])
    expect(await world.sql('select * from millrace.deliveries order by "offset"')).toEqual(before)
  })

  it.each([
    ['an old dead letter', 1, 'dead', { recorded: [], units: [] }],
    ['a dead letter beyond the offset', 2, 'dead', { recorded: [2], units: [] }],
    ['a blocked delivery', 1, 'blocked', { recorded: [], units: ['k'] }],
  ])(
    'a claim tells what a worker has to know of %s, beside a webhook without any (W1, W3)',
    async (_, offset, state, known) => {
      const [plain, troubled] = [await world.webhook(), await world.webhook()]
      await world.publish(['k', 'k', 'k'])
      await world.sql('update millrace.webhooks set "offset" = 1')
      await world.sql(
        `insert into millrace.deliveries (webhook_id, "offset", unit, state) values ($1, $2, 'k', $3)`,
        [troubled.id, offset, state],
      )
      const { webhooks } = await claim()
      expect(webhooks.find(({ id }) => id === troubled.id)).toMatchObject(known)
      expect(webhooks.find(({ id }) => id === plain.id)).toMatchObject({ recorded: [], units: [] })
    },
  )

  it('a webhook whose holder died is claimed as due once its lease has run out, with no wake (W1)', async () => {
    const { id } = await world.webhook()
    await world.publish(['k'])
    await claim({ leaseMs: 60_000 })
    const { webhooks, nextDueInMs } = await claim({ scope: { streams: [] } })
    expect(webhooks).toEqual([])
    expect(nextDueInMs).toBeLessThanOrEqual(60_000)
    await ageLeases(world, 60_000)
    const again = await claim({ scope: { streams: [] } })
    expect(again.webhooks.map((webhook) => webhook.id)).toEqual([id])
  })

  it('what a claim leased is looked at until each lease was given back or taken over, however often it is renewed (W1)', async () => {
    const [renewed, abandoned] = [await world.webhook(), await world.webhook()]
    await world.publish(['k'])
    const token = crypto.randomUUID()
    await claim({ token, leaseMs: 60_000 })
    const flush = (release: boolean) =>
      writeOutcomes(world.db, [flushPart(renewed.id, token, { renew: true, release, offset: 1 })], 90_000)
    await flush(false)
    await ageLeases(world, 60_000)
    const next = await claim({ scope: { streams: [] } })
    expect(next.webhooks.map(({ id }) => id)).toEqual([abandoned.id])
    expect(next.nextDueInMs).toBeGreaterThan(20_000)
    const left = 'select token::text from millrace.webhook_leases'
    expect(await world.sql(left)).toHaveLength(2)
    await flush(true)
    expect(await world.sql(left)).not.toContainEqual({ token })
  })

  it('both descriptions of webhooks say the same', async () => {
    const ids = [(await world.webhook()).id, (await world.webhook()).id]
    await world.publish(['k'])
    await world.sql(
      `with rare as (
        update millrace.webhooks set format = 'own', description = 'd', credentials_origin = '', sealed_headers = 'h',
          filter = json_build_object('type', repeat('x', 5000)), disable_after_ms = 7, settled = '{"to":3,"open":[2]}',
          "offset" = 1, due_at = now(), expires_at = now() + interval '2 hours' where id = $1
      ), dead as (insert into millrace.deliveries (webhook_id, "offset", state) values ($1, 1, 'dead'))
      insert into millrace.webhook_secrets (id, webhook_id, sealed, expires_at) values ('old', $1, 's', now() + interval '1 hour')`,
      [ids[1]],
    )
    const both = `select millrace.describe_webhooks($1, '{5,NULL}', '{NULL,9}') as lists,
      millrace.describe_few_webhooks($1, '{5,NULL}', '{NULL,9}') as few`
    const [described] = await world.sql<{ lists: string; few: string }>(both, [ids])
    expect(readWebhooks(described!.few)).toStrictEqual(readWebhooks(described!.lists))
    for (const trouble of [`state = 'blocked'`, `state = 'dead', "offset" = 2`]) {
      await world.sql(`update millrace.deliveries set ${trouble}`)
      expect(await world.sql(both, [ids])).toMatchObject([{ few: null }])
    }
  })

  it.each([
    ['suspended = true', { state: 'paused' }, { offset: 1, held: false }],
    ['lease_version = 9', { version: 9 }, { offset: 0, held: true }],
    ['due_at = now()', { dueInMs: null }, { offset: 1, held: false }],
    [`settled = '{"to":1,"open":[]}'`, {}, { offset: 1, held: false }],
    ['failing_since = now()', {}, { offset: 1, held: false }],
  ])('a flush that only gives webhooks back notices one with %s', async (change, news, stored) => {
    const ids = [(await world.webhook()).id, (await world.webhook()).id]
    await world.publish(['k'])
    const token = crypto.randomUUID()
    await claim({ token })
    await world.sql(`update millrace.webhooks set ${change} where id = $1`, [ids[1]])
    const done = { offset: 1, release: true, renew: false, succeeded: true }
    const parts = ids.map((id) => flushPart(id, token, done))
    expect((await writeOutcomes(world.db, parts, 30_000)).held).toMatchObject([{ state: 'active' }, news])
    expect(
      await world.sql(
        `select "offset"::integer, lease_token is not null as held from millrace.webhooks
          where num_nonnulls(due_at, settled, failing_since) = 0 order by id = $1`,
        [ids[1]],
      ),
    ).toEqual([{ offset: 1, held: false }, stored])
  })

  it('a database of another environment hands out nothing (W7)', async () => {
    await world.webhook()
    await world.publish(['k'])
    const { webhooks, environment } = await claim({ environment: 'staging' })
    expect([webhooks, environment]).toEqual([[], null])
  })

  it('what is published during a drain is delivered by it, without any wake (N4)', async () => {
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    await world.webhook()
    const [first] = await world.publish(['a'])
    const delivery = endpoint.deliveryFor('drain')
    let more: Promise<number[]> | undefined
    const report = await drain({
      db: world.db,
      ports,
      environment: null,
      budgetMs: 20_000,
      delivery: (installation) => ({
        ...delivery(installation),
        attempt: async (webhook, event, cancel) => {
          // after the page was read to its end
          if (event.offset === first) await (more = world.publish(['b']))
          return delivery(installation).attempt(webhook, event, cancel)
        },
      }),
    })
    expect(endpoint.history.map(({ offset }) => offset)).toEqual([first, ...(await more!)])
    expect(report.cut).toBe(false)
  })

  it('a drain does not spin on what a publisher holds back', async () => {
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    await world.webhook()
    await world.transaction(
      `select millrace.append('orders', array['t'], array[null]::text[], array['0'], array[null]::text[], null, null)`,
    )
    await world.publish(['b'])
    const delivery = endpoint.deliveryFor('drain')
    const report = await drain({ db: world.db, ports, environment: null, budgetMs: 20_000, delivery })
    expect(report).toMatchObject({ cut: false, webhooks: 0, nextDueInMs: 1_000 })
  })

  it('a retry that has succeeded is not sent again when a load that began before shows it still due (W1)', async () => {
    const endpoint = createScriptedEndpoint(ports.clock, () => ['bad'])
    await world.webhook({ scheduleMs: [0, 20] })
    const settings = { flushMs: 10 }
    const member = startMember({ name: 'one', db: world.db, delivery: endpoint.deliveryFor('one'), settings })
    world.onClose(() => member.stop())
    // a load is answered late: after a flush or two that began after it
    member.counting.after((text) => (kindOf(text) === 'load' ? sleep(ports.clock, 60) : undefined))
    const keys = Array.from({ length: 100 }, (_, n) => (n % 2 === 0 ? null : `k${n}`))
    for (let round = 0; round < 5; round++) {
      await world.publish(keys)
      member.wake('all')
      await sleep(ports.clock, 30)
    }
    await world.until<{ n: number }>(
      'select count(*)::integer as n from millrace.deliveries',
      ([one]) => one?.n === 0 && endpoint.history.length >= 1_000,
    )
    expect(endpoint.history).toHaveLength(1_000)
  })

  it('what is written while the rest of its key is being loaded, which misses it, still goes before later events (W3)', async () => {
    const endpoint = createScriptedEndpoint(ports.clock, (_id, offset) => (offset === 1 ? ['bad'] : []))
    await world.webhook({ scheduleMs: [0, 0] })
    const [read, loaded, missed] = [createGate(), createGate(), createGate()]
    const scripted = endpoint.deliveryFor('one')('')
    let [attempts, loads] = [0, 0]
    // the second event is taken during the retry of the first, and its row is written after the next load has looked
    const attempt: typeof scripted.attempt = async (...given) => {
      if (++attempts === 2) await publish().then(() => read.opened)
      return scripted.attempt(...given)
    }
    const delivery = (): typeof scripted => ({ ...scripted, attempt })
    const member = startMember({ name: 'one', db: world.db, delivery, settings: { flushMs: 10 } })
    world.onClose(() => member.stop())
    const published: number[] = []
    const publish = async (): Promise<void> => {
      published.push(...(await world.publish(['k'])))
      member.wake('all')
    }
    member.counting.before((text) => (kindOf(text) === 'flush' && attempts >= 2 ? loaded.opened : undefined))
    member.counting.after(async (text) => {
      if (kindOf(text) === 'read' && published.length === 2) read.open()
      if (kindOf(text) !== 'load' || !endpoint.history.some(({ verdict }) => verdict === 'ok')) return
      const load = ++loads
      if (load === 1) {
        loaded.open()
        await world.until(
          'select from millrace.deliveries where "offset" > 1',
          (rows) => (rows.length > 0 && member.counting.underWay() === 0) || endpoint.history.length > 2,
        )
        missed.open()
      }
      if (load === 2) {
        await missed.opened
        await publish()
        await world.until(
          'select from millrace.deliveries',
          (rows) => rows.length === 2 || endpoint.history.length > 2,
        )
      }
    })
    await publish()
    await world.until('select 1', () => endpoint.history.length === 4)
    expect(endpoint.history.map(({ offset }) => published.indexOf(offset) + 1)).toEqual([1, 1, 2, 3])
  })

  it('an event whose wake comes while a page is being read is delivered, though the page does not have it (S6)', async () => {
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    await world.webhook()
    const member = startMember({ name: 'one', db: world.db, delivery: endpoint.deliveryFor('one') })
    world.onClose(() => member.stop())
    let late = 5
    member.counting.after(async (text) => {
      if (kindOf(text) !== 'read' || late === 0) return
      late--
      await world.publish(['late'])
      member.wake('all')
    })
    await world.publish(['early'])
    member.wake('all')
    await world.until('select 1', () => endpoint.history.length === 6)
  })

  it('a flush whose answer is lost, or that never arrives, is repeated: outcomes are kept, and none comes twice', async () => {
    const published: number[] = []
    const acts = (offset: number): Act[] => (published.indexOf(offset) % 3 === 0 ? ['bad', 'ok'] : ['ok'])
    const endpoint = createScriptedEndpoint(ports.clock, (_id, offset) => acts(offset))
    await world.webhook({ scheduleMs: [0, 0] })
    const member = startMember({
      name: 'one',
      db: world.db,
      delivery: endpoint.deliveryFor('one'),
      settings: { flushMs: 10 },
    })
    world.onClose(() => member.stop())
    for (let round = 0; round < 3; round++) {
      if (round !== 1) member.loseNextFlush()
      if (round !== 0) member.refuseNextFlush()
      published.push(...(await world.publish(['k', 'k', 'k'])))
      member.wake('all')
      await world.until<{ n: number }>(
        `select ((select count(*) from millrace.deliveries) + (select count(*) from millrace.webhooks
         where lease_token is not null or "offset" < ${published.at(-1)}))::integer as n`,
        ([one]) => one?.n === 0,
      )
    }
    const arrivals = endpoint.history.map(({ offset }) => published.indexOf(offset) + 1)
    expect(arrivals).toEqual([1, 1, 2, 3, 4, 4, 5, 6, 7, 7, 8, 9])
  })
})
