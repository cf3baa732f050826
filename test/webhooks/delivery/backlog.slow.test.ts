import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { WebhookInput } from '../../../src/base/api/webhook.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { createAllowance } from '../../../src/webhooks/engine/limits/allowance.ts'
import { Engine } from '../../../src/webhooks/engine/engine.ts'
import { loadDeliveries } from '../../../src/webhooks/engine/read/load-deliveries.ts'
import { defaultEngineSettings, type EngineSettings } from '../../../src/webhooks/engine/limits/settings.ts'
import { createGate } from '../../support/receiver.ts'
import { stoppedClock } from '../../support/stopped-clock.ts'
import { countStatements, kindOf } from './support/counting-db.ts'
import { drain } from './support/drain.ts'
import { startMember, type Member } from './support/fleet.ts'
import { createScriptedEndpoint, type ScriptedEndpoint } from './support/script.ts'
import { createWorld, type World } from './support/world.ts'
import { keyIds } from '../../support/encryption.ts'

const ports = createSystemPorts()
let world: World
beforeAll(async () => void (world = await createWorld()))
afterAll(() => world.close())

/** A webhook with a stored delivery for each key. The first of each key is due, and the others wait for it. */
async function backlog(
  keys: readonly (string | null)[],
  { dataText = '1', ...input }: Partial<WebhookInput> & { dataText?: string } = {},
): Promise<{ id: string; offsets: number[] }> {
  await world.sql('delete from millrace.webhooks')
  const { offsets } = await publishEvents(
    world.db,
    'orders',
    keys.map((key) => ({ type: 'a', key, dataText })),
  )
  const { id } = await world.webhook({ from: offsets.at(-1)!, scheduleMs: [0, 0], ...input })
  await world.sql(
    `with due as (update millrace.webhooks set due_at = now())
     insert into millrace.deliveries (webhook_id, "offset", unit, state, due_at)
       select $1, "offset", key, case when head then 'retrying' else 'blocked' end, case when head then clock_timestamp() end
       from (select *, key is null or "offset" = min("offset") over (partition by key) as head
         from millrace.events where "offset" = any ($2) order by "offset") e`,
    [id, offsets],
  )
  return { id, offsets }
}

function start(
  endpoint: ScriptedEndpoint,
  settings: Partial<EngineSettings> = {},
  clock = ports.clock,
): Member {
  const delivery = endpoint.deliveryFor('one')
  const member = startMember({
    name: 'one',
    db: world.db,
    delivery,
    clock,
    settings: { flushMs: 10, ...settings },
  })
  onTestFinished(() => member.stop(0))
  return member
}

const keysOf = (length: number, keys: number): (string | null)[] =>
  Array.from({ length }, (_, n) => (keys === 0 ? null : `k${n % keys}`))
const untilLeft = (count: number): Promise<unknown> =>
  world.until(`select from millrace.deliveries where state <> 'dead'`, (rows) => rows.length === count)
const sorted = (offsets: number[]): number[] => offsets.toSorted((a, b) => a - b)
const delivered = ({ history }: ScriptedEndpoint, key?: string | null): number[] =>
  history
    .filter((one) => one.verdict === 'ok' && (key === undefined || one.key === key))
    .map(({ offset }) => offset)

describe('a backlog of stored deliveries', () => {
  it.for([0, 3, 100])(
    'of %i keys is sent once and in order, although some attempts fail (W1, W3)',
    async (count) => {
      const keys = keysOf(300, count)
      const { offsets } = await backlog(keys)
      const endpoint = createScriptedEndpoint(ports.clock, (_, offset) => (offset % 70 === 0 ? ['bad'] : []))
      start(endpoint)
      await untilLeft(0)
      expect(sorted(delivered(endpoint))).toEqual(offsets)
      for (const key of keys.slice(0, count))
        expect(delivered(endpoint, key)).toEqual(sorted(delivered(endpoint, key)))
    },
  )

  it.for([0, 10])('of %i keys goes on during a flush, until too much is unwritten', async (count) => {
    const { offsets } = await backlog(keysOf(400, count))
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    const { counting, engine } = start(endpoint, { maxWindow: 64 })
    const flush = createGate()
    counting.before((text) => (kindOf(text) === 'flush' ? flush.opened : undefined))
    await world.until(
      'select',
      () => endpoint.history.length >= 128 && engine.sending + counting.underWay() === 0,
    )
    expect(endpoint.history.length).toBeLessThan(400)
    flush.open()
    await untilLeft(0)
    expect(sorted(delivered(endpoint))).toEqual(offsets)
  })

  it('takes a drain one claim, and is read once', async () => {
    const { offsets } = await backlog(keysOf(400, 0))
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    const { db, answers } = countStatements(world.db)
    const delivery = endpoint.deliveryFor('drain')
    expect(await drain({ db, ports, environment: null, budgetMs: 120_000, delivery })).toMatchObject({
      webhooks: 1,
    })
    expect(sorted(delivered(endpoint))).toEqual(offsets)
    const rows = answers.flatMap((answer) => (answer as { rows: object[] }).rows)
    expect(rows.filter((row) => 'o_due_in_ms' in row)).toHaveLength(400)
  })

  it('behind a request that hangs does not delay other keys (W4)', async () => {
    const { offsets } = await backlog([...keysOf(100, 1), ...Array<string>(100).fill('other')])
    const endpoint = createScriptedEndpoint(ports.clock, (_, offset) =>
      offset === offsets[1] ? ['hangs'] : [],
    )
    // after a second without an answer, the whole endpoint would count as hanging
    start(endpoint, {}, stoppedClock(ports.clock))
    await untilLeft(99)
    expect(delivered(endpoint, 'other')).toEqual(offsets.slice(100))
  })

  it('takes no memory if it arrives after its webhook was released', async () => {
    const { id, offsets } = await backlog(keysOf(20, 1))
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    const { counting, engine, wake } = start(endpoint, { maxBytes: 10 })
    const [asked, answer] = [createGate(), createGate()]
    counting.after((text) => {
      if (kindOf(text) !== 'load' || endpoint.history.length === 0) return
      asked.open()
      return answer.opened
    })
    await asked.opened
    await world.sql(`update millrace.webhooks set state = 'paused'`)
    engine.recheck(id)
    await world.until('select', () => engine.active + counting.underWay() === 0)
    answer.open()
    await world.sql(`update millrace.webhooks set state = 'active'`)
    wake('all')
    await untilLeft(0)
    expect(delivered(endpoint)).toEqual(offsets)
  })

  it('and new events are not read with the requests that a drain keeps for its outcomes', async () => {
    await backlog(keysOf(2, 1))
    // four reads run at once, so the others and the load wait for their turn
    for (const stream of 'abcde') {
      await world.webhook({ stream })
      await world.publish([null], stream)
    }
    const { history, deliveryFor } = createScriptedEndpoint(ports.clock, () => [])
    const counting = countStatements(world.db)
    const allowance = createAllowance(100, 20)
    const engine = new Engine({
      ...{ db: counting.db, ports: { ...ports, clock: stoppedClock(ports.clock) }, allowance },
      ...{ delivery: deliveryFor('drain'), settings: defaultEngineSettings, environment: null, keyIds },
    })
    onTestFinished(() => engine.close())
    const reads = createGate()
    counting.before((text) => (kindOf(text) === 'read' ? reads.opened : undefined))
    await engine.claim({ streams: 'all' })
    await world.until('select', () => history.length === 1 && engine.sending === 0)
    const before = counting.statements.length
    allowance.spend(allowance.spare)
    reads.open()
    await world.until('select', () => engine.active + counting.underWay() === 0)
    expect(counting.statements.slice(before).map(kindOf)).toEqual(['flush'])
  })

  it('goes on after more trimmed events than one load returns (W1)', async () => {
    const { offsets } = await backlog(keysOf(100, 1))
    await world.sql(`select millrace.trim_stream('orders', $1, 10000)`, [offsets[97]])
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    start(endpoint)
    await untilLeft(0)
    expect(delivered(endpoint)).toEqual(offsets.slice(98))
  })

  it('goes on while a new event blocks an ordered stream', async () => {
    const { offsets } = await backlog(keysOf(300, 0), { ordering: 'stream', scheduleMs: [0, 3_600_000] })
    const [late] = await world.publish([null])
    const endpoint = createScriptedEndpoint(ports.clock, (_, offset) => (offset === late ? ['bad'] : []))
    start(endpoint, { maxConcurrency: 2, lingerMs: 3_600_000 })
    await world.until('select', () => delivered(endpoint).length >= 300)
    expect(sorted(delivered(endpoint))).toEqual(offsets)
  })

  it('of large events is loaded a megabyte at a time, however many keys it has', async () => {
    const { id, offsets } = await backlog(keysOf(6, 3), { dataText: JSON.stringify('x'.repeat(600_000)) })
    expect((await loadDeliveries(world.db, [id], ['k0', 'k1', 'k2']))!.map(({ cut }) => cut)).toEqual([
      false,
      true,
    ])
    const endpoint = createScriptedEndpoint(ports.clock, () => [])
    start(endpoint, { maxWindowBytes: 1 })
    await untilLeft(0)
    expect(sorted(delivered(endpoint))).toEqual(offsets)
  })
})
