import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { seekWebhook } from '../../../src/webhooks/registry/seek-webhook.ts'
import { createGate } from '../../support/receiver.ts'
import { kindOf } from './support/counting-db.ts'
import { startMember } from './support/fleet.ts'
import { createScriptedEndpoint } from './support/script.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeAll(async () => void (world = await createWorld()))
afterAll(() => world.close())

const addRetries = `insert into millrace.deliveries (webhook_id, "offset", unit, state)
  values ($1, 0, 'k', 'retrying'), ($1, 1, 'k', 'blocked')`

it('W13: a seek that waits for a flush also skips or forgets what that has written', async () => {
  const { id } = await world.webhook()
  const flush = await world.transaction(`update millrace.webhooks set due_at = now() where id = '${id}'`)
  await flush.query(addRetries, [id])
  const seeking = seekWebhook(world.db, id, { offset: 0, skipRetries: true })
  await world.until(
    `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`,
    (waiting) => waiting.length > 0,
  )
  await flush.query('commit')
  await seeking
  expect(await world.sql('select from millrace.webhooks where due_at is not null')).toEqual([])
  expect(
    await world.sql('select state, last_error from millrace.deliveries where webhook_id = $1', [id]),
  ).toEqual([{ state: 'dead', last_error: 'skipped by a seek' }])
})

it('W13: skipWaiting is undone with its transaction, and keeps the dead letters of an emptied stream', async () => {
  const store = createMillrace({ db: world.db })
  const [first, last] = await world.publish(['k', 'k'], 'emptied')
  const { id } = await world.webhook({ stream: 'emptied', from: first, paused: true })
  await world.sql(`insert into millrace.deliveries (webhook_id, "offset", state) values ($1, $2, 'dead')`, [
    id,
    first,
  ])
  const tx = await world.transaction('select')
  expect(await store.webhooks.resume(id, { skipWaiting: true, tx })).toMatchObject({
    state: 'active',
    unread: 0,
  })
  await tx.query('rollback')
  expect(await store.webhooks.get(id)).toMatchObject({ state: 'paused', unread: 1 })
  await store.stream('emptied').trim(last)
  expect(await store.webhooks.resume(id, { skipWaiting: true })).toMatchObject({ offset: first, dead: 1 })
})

it('warns of the retries that a seek leaves, unless the caller has decided about them', async () => {
  const { id } = await world.webhook()
  await world.sql(addRetries, [id])
  const warnings: unknown[] = []
  const log = { ...silentLog, warn: (facts: unknown) => void warnings.push(facts) }
  const { webhooks } = createMillrace({ db: world.db, ports: { ...createSystemPorts(), log } })
  for (const skipRetries of [undefined, false, true, undefined])
    await webhooks.seek(id, { offset: 0, skipRetries })
  expect(warnings).toEqual([{ webhookId: id, waiting: 1 }])
  await expect(webhooks.seek(id, { offset: 0, skipRetries: 'false' as never })).rejects.toMatchObject({
    code: 'INVALID_INPUT',
  })
})

it('W3: a worker that has not heard of a seek sends no new event before those that were waiting', async () => {
  const own = await createWorld()
  onTestFinished(() => own.close())
  const { id } = await own.webhook({ scheduleMs: [0, 0] })
  const offsets = await own.publish(['k', 'k'])
  const endpoint = createScriptedEndpoint(createSystemPorts().clock, (_id, offset) =>
    offset === offsets[0] ? ['bad'] : [],
  )
  const scripted = endpoint.deliveryFor('one')('')
  const [loaded, heard] = [createGate(), createGate()]
  let [attempts, hasMoved] = [0, false]
  // during the first event's retry, the second one waits in the database
  const attempt: typeof scripted.attempt = async (...given) => {
    if (++attempts === 2) {
      hasMoved = true
      await seekWebhook(own.db, id, { offset: 0 })
    }
    return scripted.attempt(...given)
  }
  const delivery = (): typeof scripted => ({ ...scripted, attempt })
  const member = startMember({
    name: 'one',
    db: own.db,
    delivery,
    settings: { flushMs: 10, lingerMs: 5_000 },
  })
  own.onClose(() => member.stop())
  own.onClose(heard.open)
  member.counting.before((text) => (hasMoved && /flush|claim/.test(kindOf(text)) ? heard.opened : undefined))
  member.counting.after((text) => (hasMoved && kindOf(text) === 'load' ? loaded.open() : undefined))
  member.wake('all')
  await loaded.opened
  offsets.push(...(await own.publish(['k'])))
  member.engine.wakeAll()
  const [lane] = member.engine.lanes
  await expect.poll(() => lane!.isDone || lane!.intake.position >= offsets[2]!).toBe(true)
  const gaveUp = lane!.isDone
  heard.open()
  const sent = () => endpoint.history.map(({ offset }) => offsets.indexOf(offset) + 1)
  await expect.poll(sent).toEqual([1, 1, 1, 2, 3])
  // or it would keep loading, and use up a drain's requests
  expect(gaveUp).toBe(true)
})
