import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import type { DeliveryState } from '../../../src/base/api/delivery.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { createRandom, testSeed, type Random } from '../../support/random.ts'

const minute = 60_000
const keys = ['a', 'b', 'c', 'd', 'e', 'f']

/** What becomes of an event without a resend. One that is `owed` has yet to arrive, and so has a `recovered` dead letter. */
type Fate = 'skipped' | 'delivered' | 'dead' | 'owed' | 'recovered'

interface Scene {
  platform: DrivenPlatform
  id: string
  random: Random
  /** By their data, which is also their order. */
  events: { key: string; fate: Fate }[]
  /** The status for an event's data. Default: 200. */
  refused: Map<number, number>
  publish(count: number, fate: Fate, among?: string[]): Promise<void>
  /** An event whose transaction stays open until the result is called. */
  hold(): Promise<() => Promise<void>>
}

/** A webhook with delivered, skipped and dead events, and with retries that hold up two keys. */
async function arrange(platform: DrivenPlatform, random: Random): Promise<Scene> {
  const { webhooks } = platform.store
  const tenant = random.pick([undefined, 'acme'])
  const settings = { tenant, rateLimit: 10, scheduleMs: [0, 20_000], maxAttempts: 50, giveUpOn: [422] }
  const { id } = await platform.webhook('acme', settings)
  const events: Scene['events'] = []
  const refused: Scene['refused'] = new Map()
  const next = (key: string, fate: Fate) => ({ data: events.push({ key, fate }) - 1, key, tenant })
  const publish: Scene['publish'] = async (count, fate, among = keys) => {
    const added = Array.from({ length: count }, () => next(random.pick(among), fate))
    if (fate === 'dead') for (const { data } of added) refused.set(data, 422)
    await platform.publish(added)
  }
  const hold: Scene['hold'] = async () => {
    const tx = new pg.Client({ connectionString: platform.databaseUrl })
    await tx.connect()
    onTestFinished(() => tx.end())
    await tx.query('begin')
    await platform.quietStore.stream('orders').publish({ type: 'made', ...next('held', 'owed') }, { tx })
    return async () => void (await tx.query('commit'))
  }
  // some requests are slow, so that later ones pass them
  platform.endpoints.answer = ({ data }) => ({
    status: refused.get(data) ?? 200,
    afterMs: data % 7 ? 50 : 900,
  })
  for (const fate of ['delivered', 'skipped', 'dead', 'delivered', 'skipped', 'dead'] as const) {
    if (fate === 'skipped') await platform.time.finish(webhooks.pause(id))
    await publish(random.whole(2, fate === 'delivered' ? 20 : 6), fate)
    if (fate === 'skipped') await webhooks.resume(id, { skipWaiting: true })
    await platform.advance(12_000)
  }
  for (const key of keys.slice(0, 2)) {
    refused.set(events.length, 500)
    await publish(1, 'owed', [key])
  }
  await publish(4, 'owed', keys.slice(0, 2))
  await publish(10, 'delivered', keys.slice(2))
  await platform.advance(12_000)
  return { platform, id, random, events, refused, publish, hold }
}

/** What can happen while a resend runs. */
const incidents: ((scene: Scene) => unknown)[] = [
  ({ publish }) => publish(3, 'owed'),
  ({ platform }) => platform.running.forEach((process) => process.kill()),
  ({ refused, random, events }) => refused.set(random.whole(0, events.length - 1), 500),
  ({ refused }) => refused.clear(),
  ({ platform, id }) => platform.store.webhooks.seek(id, { offset: 0 }),
  ({ platform, id }) => platform.store.webhooks.update(id, { types: ['made', 'other'] }),
  async ({ platform, id, events, refused }) => {
    await platform.store.webhooks.recover(id)
    for (const [data, event] of events.entries()) {
      if (event.fate !== 'dead') continue
      refused.delete(data)
      event.fate = 'recovered'
    }
  },
]

/** The states of all events, by their data. */
async function statesOf({ platform, id }: Scene): Promise<DeliveryState[]> {
  const rows = await platform.sql<{ data: number; state: DeliveryState }>(
    `select e.data, d.state from millrace.events e, millrace.event_deliveries('orders', e."offset") d
      where e.type = 'made' and d.webhook_id = $1`,
    [id],
  )
  const states: DeliveryState[] = []
  for (const { data, state } of rows) states[data] = state
  return states
}

/** The data of the events that the endpoint has accepted, in the order of their first success. */
function acceptedBy({ endpoints }: DrivenPlatform): number[] {
  return [...new Set(endpoints.arrivals.filter(({ status }) => status === 200).map(({ data }) => data))]
}

/** Delivered events stay so, and the others are what they were, unless the endpoint has accepted them. */
async function expectTrueStates(scene: Scene): Promise<void> {
  const [states, accepted] = [await statesOf(scene), acceptedBy(scene.platform)]
  const wrong = scene.events.flatMap(({ fate }, data) => {
    const state = states[data]
    const isOwed = fate === 'owed' || fate === 'recovered'
    const isAsBefore = isOwed
      ? state !== 'delivered' && state !== 'skipped' && state !== 'dead'
      : state === fate
    return isAsBefore || (state === 'delivered' && accepted.includes(data)) ? [] : { data, fate, state }
  })
  expect(wrong).toEqual([])
}

export function testResend(start: () => Promise<DrivenPlatform>, histories: number): void {
  it.for(Array.from({ length: histories }, (_, n) => n))(
    'W23: after a resend is stopped, all that would have arrived without it arrives in order (%i)',
    async (n) => {
      const random = createRandom(`${testSeed()} resend ${n}`)
      const scene = await arrange(await start(), random)
      const { platform, id, events } = scene
      const { webhooks } = platform.store
      await expectTrueStates(scene)
      const commit = random.chance(0.5) ? await scene.hold() : undefined
      await scene.publish(2, 'owed')
      await webhooks.seek(id, { offset: 0 })
      for (let steps = random.whole(0, 5); steps > 0; steps--) {
        await random.pick(incidents)(scene)
        await platform.advance(random.whole(0, 1_200))
      }
      const { resend } = await webhooks.get(id)
      expect(await webhooks.stopResend(id)).toMatchObject({ resend: null })
      // a resend that has ended has sent the dead letters, too
      if (resend !== null) await expectTrueStates(scene)

      const noticedAt = platform.now + 5_000
      await commit?.()
      scene.refused.clear()
      await scene.publish(6, 'owed')
      await platform.advance(3 * minute)
      const accepted = acceptedBy(platform)
      const having = (...fates: Fate[]): number[] =>
        [...events.keys()].filter((data) => fates.includes(events[data]!.fate))
      expect(having('owed', 'recovered').filter((data) => !accepted.includes(data))).toEqual([])
      const owed = having('owed')
      const byKey = (all: number[]): number[] =>
        all.toSorted((a, b) => events[a]!.key.localeCompare(events[b]!.key))
      expect(byKey(accepted.filter((data) => owed.includes(data)))).toEqual(byKey(owed))
      const late = new Set(
        platform.endpoints.arrivals.filter(({ begun }) => begun > noticedAt).map(({ data }) => data),
      )
      expect(having('delivered', 'skipped', 'dead').filter((data) => late.has(data))).toEqual([])
      if (resend !== null) await expectTrueStates(scene)
      expect(await webhooks.get(id)).toMatchObject({ unread: 0, retrying: 0, blocked: 0, resend: null })
    },
  )
}
