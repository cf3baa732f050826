import { afterEach, beforeEach, expect, it } from 'vitest'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { claimFrom } from './support/claim-from.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
let id: string
beforeEach(async () => {
  world = await createWorld()
  ;({ id } = await world.webhook({ tenant: 'acme' }))
})
afterEach(() => world.close())

const publish = async (event = {}, options = {}) =>
  (await publishEvents(world.db, 'orders', [{ type: 'a', dataText: '0', tenant: 'acme', ...event }], options))
    .offsets[0]
const offsetsIn = ({ pages }) =>
  [...pages.values()].flatMap(({ events }) => events.map(({ offset }) => offset))
const release = `update millrace.webhooks set lease_token = null, lease_until = null, lease_version = 0`

it('returns what the full claim does, also with credentials, two secrets and odd texts', async () => {
  await world.webhook({ tenant: 'acme', auth: { type: 'basic', username: 'a', password: 'b' } })
  await world.sql(
    `insert into millrace.webhook_secrets (id, webhook_id, sealed) values ('s', '${id}', 'whsec_x')`,
  )
  await publish({ key: '"\\', dataText: '{ "a":\n"\\u001e€" }', headers: { a: '"' } })
  await publish({ tenant: 'nobody' })
  await publish({ dataText: 'null' })
  const small = await claimFrom(world, 0)
  await world.sql(release)
  const full = await claimFrom(world, 0, { scope: { streams: [...small.routed.keys()], isDue: true } })
  expect([small.isSmall, full.isSmall, offsetsIn(small).length]).toEqual([true, false, 2])
  expect([new Set(small.webhooks), small.pages, small.routed]).toEqual([
    new Set(full.webhooks),
    full.pages,
    full.routed,
  ])
})

it('W1 W3: an event that commits after a later one still arrives, and first', async () => {
  await world.webhook({ tenant: 'other' })
  const reports = []
  world.start({ onClaim: (report) => reports.push(report) })
  // its lease stays, and offers a horizon
  world.receiver.answerNext({ until: new Promise(() => {}) })
  await publish({ tenant: 'other' })
  await world.receiver.waitFor(1)
  const tx = await world.transaction('select')
  await publish({ key: 'k', dataText: '1' }, { tx })
  await publish({ key: 'k', dataText: '2' })
  await expect.poll(() => reports.some(({ held }) => held) || world.receiver.requests.length > 1).toBe(true)
  await tx.query('commit')
  const requests = await world.receiver.waitFor(3)
  expect(requests.map(({ body }) => JSON.parse(String(body)).data)).toEqual([0, 1, 2])
})

it('W1: takes no position for a horizon', async () => {
  const tx = await world.transaction('select')
  const open = await publish({}, { tx })
  await publish()
  expect(await claimFrom(world, open)).toMatchObject({ isSmall: true, webhooks: [], held: true })
})

it('W1: leaves a webhook with an older event to the full claim', async () => {
  const offsets = [await publish(), await publish()]
  const claim = await claimFrom(world, offsets[0])
  expect([claim.isSmall, offsetsIn(claim)]).toEqual([false, offsets])
})

it('W1: gives a lane no page that leaves out an event', async () => {
  const first = await publish()
  await claimFrom(world, 0)
  const [second, third] = [await publish(), await publish()]
  const at = (position) =>
    claimFrom(world, second, { read: { events: 32, bytes: 1e6, positions: { [id]: position } } })
  expect(await at(first)).toMatchObject({ busy: [[id, third]], pages: new Map() })
  expect(offsetsIn(await at(second))).toEqual([third])
})

it('W1: keeps its position at a locked webhook, and serves the others', async () => {
  const other = await world.webhook({ tenant: 'other' })
  await publish()
  await publish({ tenant: 'other' })
  await world.transaction(`select from millrace.webhooks where id = '${id}' for update`)
  const claim = await claimFrom(world, 0)
  expect(claim).toMatchObject({ isSmall: true, held: true, webhooks: [{ id: other.id }] })
  expect([...claim.routed.values()]).toEqual([0])
})

it("N6: says when another worker's lease ends, or the retry is due that it has left", async () => {
  const offset = await publish()
  await claimFrom(world, 0)
  expect((await claimFrom(world, 0)).nextDueInMs / 600_000).toBeCloseTo(1, 1)
  await world.sql(`${release}, "offset" = ${offset}, due_at = now() + interval '1 hour'`)
  expect((await claimFrom(world, 0)).nextDueInMs / 3_600_000).toBeCloseTo(1, 1)
})

it("N6: says when another worker's lease of a webhook without a tenant ends", async () => {
  await world.webhook()
  await world.publishFor([null])
  await claimFrom(world, 0, { leaseMs: 60_000 })
  expect((await claimFrom(world, 0)).nextDueInMs ?? Infinity).toBeLessThanOrEqual(60_000)
})

it('N6: a busy forwarder finds the retry that a lost worker has left', async () => {
  await world.webhook({ tenant: 'other', path: '/other' })
  await publish()
  await claimFrom(world, 0)
  world.start()
  const trickle = () =>
    publish({ tenant: 'other' }).then(() => world.receiver.requests.map(({ path }) => path))
  await expect.poll(trickle).toContain('/other')
  await world.sql(`${release}, due_at = now() where id = '${id}'`)
  await expect.poll(trickle).toContain('/')
})

it('steps over the claims that an old snapshot keeps only once, and still finds ended leases', async () => {
  await world.transaction('set transaction isolation level repeatable read; select from millrace.streams')
  const add = (count, ago) => `insert into millrace.webhook_leases (token, webhook_ids, held, ends_at)
    select gen_random_uuid(), '{w}', 1, now() - interval '${ago}' from generate_series(1, ${count})`
  for (let n = 0; n < 60; n++) await world.sql(`${add(50, '1 hour')}; delete from millrace.webhook_leases`)
  await world.sql(add(1, '5 minutes'))
  const session = await world.transaction('set local enable_seqscan = off; set local enable_bitmapscan = off')
  const read = `pg_stat_get_xact_tuples_returned('millrace.webhook_leases_end'::regclass)::integer`
  async function look() {
    const { rows } = await session.query(
      `select ${read} as before, millrace.ended_leases() as ended, ${read} as after`,
    )
    expect(rows[0].ended).toHaveLength(1)
    return rows[0].after - rows[0].before
  }
  expect(await look()).toBeGreaterThan(3_000)
  expect(await look()).toBe(1)
  // as after a clock has stepped back
  await session.query(`update millrace.webhook_leases set ends_at = now() + interval '1 hour' where held = 0`)
  expect(await look()).toBeGreaterThan(3_000)
})
