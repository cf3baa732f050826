// Large recoveries, with real processes.
import { setTimeout } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { createEdge } from '../../../src/runtime/edge/node-edge.ts'
import { recoverWebhook } from '../../../src/webhooks/registry/recover.ts'
import { addDeadLetters } from '../../support/dead-letters.ts'
import { startMillraceProcess } from '../../support/millrace-process.ts'
import { startReceiver } from '../../support/receiver.ts'
import { createWorld, type World } from './support/world.ts'
import { withKey } from '../../support/encryption.ts'

const count = 100_000
const megabyte = 2 ** 20

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

const envOf = () => ({ DATABASE_URL: world.url, ...withKey, MILLRACE_ALLOW_INSECURE_TARGETS: '1' })

async function startForwarder() {
  const started = startMillraceProcess({ args: ['forward'], env: envOf(), reportMemory: true })
  world.onClose(() => started.kill())
  await started.said('Listening for notifications')
  return started
}

function startDrains() {
  const edge = createEdge(createSystemPorts(silentLog))
  const stop = new AbortController()
  const running = (async () => {
    while (!stop.signal.aborted) await edge.drainAll(envOf(), 25_000).then(() => setTimeout(50))
  })()
  world.onClose(() => running)
  world.onClose(() => stop.abort())
}

it.for([
  ['a forwarder', 50_000, 200, startForwarder],
  ['a forwarder', 100, 200, startForwarder],
  ['a forwarder', count, 500, startForwarder],
  ['drains', 50_000, 200, startDrains],
])(
  'W22 W4: with %s, the events of %i keys reach an endpoint that answers %i',
  { timeout: 400_000 },
  async ([, keys, status, start]) => {
    const { id } = await world.webhook({ tenant: 'large', scheduleMs: [0, 3_600_000] })
    const other = await startReceiver()
    world.onClose(other.close)
    await world.webhook({ tenant: 'small', url: other.url })
    await addDeadLetters(world.db, id, count)
    await world.sql(
      `update millrace.events set key = "offset" % ${keys}, data = to_json("offset") where tenant = 'large'`,
    )
    world.receiver.answer({ status })
    const forwarder = await start()
    const heaps = [await forwarder?.heapBytes()]
    async function serveOther() {
      const wanted = other.requests.length + 1
      await publishEvents(world.db, 'orders', [{ type: 'a', dataText: '1', tenant: 'small' }])
      await other.waitFor(wanted, 30_000)
    }

    // the first step is lost
    const tx = await world.transaction('select')
    await recoverWebhook(world.db, id, { tx })
    await serveOther()
    await tx.query('rollback')
    let resent = 0
    for (let hasMore = true; hasMore;) {
      const step = await recoverWebhook(world.db, id)
      resent += step.resent
      hasMore = step.hasMore
    }
    expect(resent).toBe(count)
    while (world.receiver.requests.length < count) {
      await serveOther()
      heaps.push(await forwarder?.heapBytes())
      await world.receiver.waitFor(Math.min(count, world.receiver.requests.length + 5_000), 100_000)
    }

    expect(other.requests.length).toBeGreaterThan(4)
    const offsets = world.receiver.requests.map(({ body }) => JSON.parse(String(body)).data)
    expect([offsets.length, new Set(offsets).size]).toEqual([count, count])
    const byKey = offsets.toSorted((a, b) => (a % keys) - (b % keys))
    expect(
      byKey.filter((offset, n) => offset % keys === byKey[n - 1] % keys && offset < byKey[n - 1]),
    ).toEqual([])
    if (forwarder) expect(Math.max(...heaps) - heaps[0]).toBeLessThan(14 * megabyte)
  },
)

it.for([
  ['a forwarder', startForwarder],
  ['drains', startDrains],
])(
  'W22: with %s, given-up events get one try each, and hold up no key',
  { timeout: 400_000 },
  async ([, start]) => {
    const [events, keys] = [700, 30]
    const { id } = await world.webhook({ tenant: 'large', giveUpOn: [422] })
    await addDeadLetters(world.db, id, events)
    await world.sql(
      `update millrace.events set key = "offset" % ${keys}, data = to_json("offset") where tenant = 'large'`,
    )
    await world.sql(`update millrace.deliveries set attempts = 1 where "offset" % 7 < 3`)
    const offsetOf = ({ body }) => JSON.parse(String(body)).data
    world.receiver.answer((request) => ({ status: [500, 410, 422][offsetOf(request) % 7] ?? 200 }))
    await start()
    await recoverWebhook(world.db, id)

    await expect
      .poll(
        () => world.sql('select state, attempts, count(*)::integer from millrace.deliveries group by 1, 2'),
        { timeout: 100_000 },
      )
      .toEqual([{ state: 'dead', attempts: 1, count: 300 }])
    const offsets = world.receiver.requests.map(offsetOf)
    const byKey = (a, b) => (a % keys) - (b % keys)
    expect(offsets).toHaveLength(events)
    expect(offsets.toSorted(byKey)).toEqual(offsets.toSorted((a, b) => byKey(a, b) || a - b))
    expect(
      await world.sql(`select type from millrace.events where type ~ '^webhook.(exh|dis|fail|rec)'`),
    ).toEqual([])
  },
)
