import { afterEach, beforeEach, expect, it } from 'vitest'
import { removeOldAttempts } from '../../../src/webhooks/registry/attempt-retention.ts'
import { listAttempts } from '../../../src/webhooks/registry/log/list-attempts.ts'
import { listDeliveries } from '../../../src/webhooks/registry/log/list-deliveries.ts'
import { createWorld, type World } from '../delivery/support/world.ts'

let world: World
let ids: string[]

// a customer's webhook and one for all customers, each with two dead letters after two attempts
beforeEach(async () => {
  world = await createWorld()
  let answers = 0
  world.receiver.answer(() => ({ status: 500, body: `refusal ${answers++}` }))
  const retries = { maxAttempts: 2, scheduleMs: [0, 0] }
  ids = [(await world.webhook({ ...retries, tenant: 'acme' })).id, (await world.webhook(retries)).id]
  await world.publishFor(['acme', 'acme'])
  const delivery = world.start()
  await world.until(`select from millrace.deliveries where state = 'dead'`, (rows) => rows.length === 4)
  await delivery.stop({ withinMs: 5_000 })
})
afterEach(() => world.close())

const deliveries = () => Promise.all(ids.map((id) => listDeliveries(world.db, id)))
const ageLog = () => world.sql(`update millrace.attempts set at = at - interval '31 days'`)
const stored = () =>
  world.sql(`select from (select a::text from millrace.attempts a union all select d::text from millrace.deliveries d) r (line)
    where line like '%refusal%'`)

it('stores each answer once, and shows the same deliveries however the log is trimmed', async () => {
  expect(await stored()).toHaveLength(8)
  const before = await deliveries()
  for (const { offset, trouble } of before[0]!.deliveries) {
    const [last] = (await listAttempts(world.db, ids[0]!, { offset })).attempts
    expect(last).toMatchObject({ attempt: 2, answer: trouble?.answer })
  }
  expect(await removeOldAttempts(world.db, { maxPerWebhook: 1 })).toBe(6)
  expect(await deliveries()).toEqual(before)
  await ageLog()
  expect(await removeOldAttempts(world.db)).toBe(2)
  expect(await deliveries()).toEqual(before)
  expect(await stored()).toHaveLength(4)
})

it('keeps the last attempt of a locked delivery for the next run, without waiting', async () => {
  const before = await deliveries()
  await ageLog()
  const other = await world.transaction('select from millrace.deliveries limit 1 for update')
  expect(await removeOldAttempts(world.db)).toBe(7)
  await other.query('rollback')
  expect(await removeOldAttempts(world.db)).toBe(1)
  expect(await deliveries()).toEqual(before)
})
