import { describe, expect, it } from 'vitest'
import { objectsOf } from '../../../src/runtime/edge/objects/namespace.ts'
import { objectQueueOf, uploadTimeOf } from '../../../src/runtime/edge/objects/object-queue.ts'
import { callForHelp, runNow, type Wake } from '../../../src/runtime/edge/wake-queue.ts'
import { sleep } from '../../../src/base/ports/sleep.ts'
import type { Environment } from '../../../src/admin/settings/settings.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { mostAtOnce } from './support/driven-endpoints.ts'
import { DrivenObjects } from './support/driven-objects.ts'
import { expectEachOnce, numbered, usePlatform } from './support/use-platform.ts'
import { withObjects } from './support/ways.ts'

/** Objects whose drains only note their wakes. */
function objectsWith(env: Environment = {}) {
  const clock = createDrivenClock()
  const start = clock.date().getTime()
  const site = {
    clock,
    start,
    drains: [] as { at: number; wakes: readonly Wake[] }[],
    drain: (_env: Environment, _stopping: AbortSignal): Promise<unknown> => sleep(clock, 100),
    objects: new DrivenObjects(
      clock,
      (wakes, given, stopping): Promise<unknown> => {
        site.drains.push({ at: clock.date().getTime() - start, wakes })
        return site.drain(given, stopping)
      },
      env,
    ),
    async send(wakes: Wake[], senderEnv: Environment = {}): Promise<void> {
      const queue = objectQueueOf({ ...site.objects.env, ...senderEnv }, clock)!
      await Promise.all([...wakes.map((wake) => queue.send(wake)), clock.advance(80)])
    },
  }
  return site
}

const hour = 3_600_000
const everything = { timer: { at: expect.any(Number), row: 0 } }

describe('the scheduler', () => {
  it('starts the first wake at once, merges those that follow, and gives each call for help an object', async () => {
    const { send, drains } = objectsWith()
    await send([...[1, 2, 3].map((id) => ({ streamIds: [id] })), callForHelp, callForHelp])
    expect(drains.map(({ at, wakes }) => [at < 10, wakes.length])).toEqual([
      [true, 1],
      [true, 1],
      [true, 1],
      [false, 2],
    ])
  })

  it('merges calls for help, too, once as many drains run as may work', async () => {
    const { send, drains } = objectsWith({ MILLRACE_MAX_DRAINS: '3' })
    await send(Array.from({ length: 10 }, () => callForHelp))
    expect(drains.map(({ wakes }) => wakes.length)).toEqual([1, 1, 1, 1, 6])
  })

  it('sends no request to a running object, even after its own reset, and uses idle ones again', async () => {
    const site = objectsWith()
    site.drain = () => sleep(site.clock, 60_000)
    for (const afterMs of [0, 30_000, 31_000]) {
      await site.clock.advance(afterMs)
      site.objects.resetScheduler()
      await site.send([{ all: true }])
    }
    expect(site.objects.calls.filter(({ name }) => name !== 'anywhere 0')).toEqual(
      [1, 2, 1].map((number) => ({ name: `anywhere ${number}`, status: 204 })),
    )
  })

  it('goes on to the next object if it has forgotten that one is busy', async () => {
    const site = objectsWith()
    site.drain = () => sleep(site.clock, 60_000)
    await site.send([{ streamIds: [1] }])
    site.objects.all.get('anywhere 0')!.stored.clear()
    site.objects.resetScheduler()
    await site.send([{ streamIds: [2] }])
    expect(site.drains.map(({ wakes }) => wakes)).toEqual([[{ streamIds: [1] }], [{ streamIds: [2] }]])
  })

  it('keeps each timer until its time, through resets, with one alarm and no active object', async () => {
    const { send, drains, clock, start, objects } = objectsWith()
    const [soon, late, latest] = [hour, 2 * hour, 900 * hour].map((ms) => ({ at: start + ms, row: ms }))
    await send([{ timer: late!, later: [latest!] }, { timer: soon! }, { timer: soon! }])
    objects.resetScheduler()
    expect([objects.active, objects.alarms]).toEqual([[], [hour - 80]])
    await clock.advance(1_000 * hour)
    expect(drains).toEqual([soon, late, latest].map((timer) => ({ at: timer!.row + 3, wakes: [{ timer }] })))
    expect([objects.active, objects.alarms]).toEqual([[], []])
    expect([...objects.all.values()].flatMap(({ stored }) => [...stored])).toEqual([['busy', []]])
  })

  it('keeps wakes while no other object can be reached', async () => {
    const { send, drains, clock, objects } = objectsWith()
    objects.isDown = (name) => name !== 'anywhere 0'
    for (let n = 0; n < 3; n++) await send([runNow])
    await clock.advance(hour)
    objects.isDown = () => false
    await clock.advance(20_000)
    expect(drains.map(({ wakes }) => wakes)).toEqual([[{ all: true }]])
  })
})

describe('an object that runs drains', () => {
  const failures: [string, () => Promise<unknown>][] = [
    ['is killed', () => Promise.resolve('killed')],
    ['fails', () => Promise.reject(new Error('no settings'))],
  ]

  it.for(failures)('looks at everything after it %s', async ([, failure]) => {
    const site = objectsWith()
    site.drain = () => (site.drains.length === 1 ? failure() : Promise.resolve())
    await site.send([{ streamIds: [1] }])
    await site.clock.advance(hour)
    expect(site.drains.slice(1).map(({ wakes }) => wakes)).toEqual([[everything]])
  })

  it('does so, too, if a new wake replaces the retry', async () => {
    const site = objectsWith()
    site.drain = () => (site.drains.length === 1 ? failures[1]![1]() : Promise.resolve())
    await site.send([{ streamIds: [1] }])
    site.objects.all.get('anywhere 1')!.reset()
    await site.send([{ streamIds: [2] }])
    await site.clock.advance(hour)
    expect(site.drains.slice(1).map(({ wakes }) => wakes)).toEqual([[{ streamIds: [2] }, everything]])
  })

  it('keeps trying, with one timer, while its settings are invalid', async () => {
    const site = objectsWith()
    const { send, drains, clock, objects } = site
    site.drain = failures[1]![1]
    await send([{ streamIds: [1] }, { streamIds: [2] }])
    for (const object of objects.all.values()) object.reset()
    await clock.advance(hour)
    const before = drains.length
    site.drain = () => Promise.resolve()
    for (const object of objects.all.values()) object.reset()
    await clock.advance(hour)
    expect([drains.slice(before).map(({ wakes }) => wakes), objects.alarms]).toEqual([[[everything]], []])
  })

  const version = (day: number) => ({ CF_VERSION_METADATA: { timestamp: `2026-01-0${day}T00:00:00Z` } })

  it('J2: repeats the wake of a newer version until that has arrived', async () => {
    const { send, drains, clock, objects } = objectsWith(version(2))
    await send([{ all: true }], version(1))
    await clock.advance(hour)
    expect(drains).toHaveLength(1)
    await send([{ all: true }], version(3))
    await clock.advance(15_000)
    Object.assign(objects.env, version(3))
    for (const object of objects.all.values()) object.reset()
    const before = drains.length
    await clock.advance(hour)
    expect(drains).toHaveLength(before + 1)
  })

  /** One object has a long drain, and another never rests long enough to hibernate. */
  async function busyOn(day: number) {
    const site = objectsWith(version(day))
    const ran: { day: number; stopping: AbortSignal }[] = []
    site.drain = (env, stopping) =>
      sleep(
        site.clock,
        ran.push({ day: new Date(uploadTimeOf(env)).getUTCDate(), stopping }) === 1 ? hour / 6 : 100,
      )
    /** For a minute. Returns the versions that got the wakes. */
    async function keepWaking(...senders: number[]): Promise<number[]> {
      const before = ran.length
      for (let n = 0; n < 30; n++) {
        await site.send([{ all: true }], version(senders[n % senders.length]!))
        await site.clock.advance(2_000)
      }
      return [...new Set(ran.slice(before).map((drain) => drain.day))]
    }
    await keepWaking(day)
    const callsTo = (number: number) => site.objects.calls.filter(({ name }) => name === `anywhere ${number}`)
    return { ...site, keepWaking, callsTo, long: ran[0]!.stopping }
  }

  it.for([
    ['a deploy', 3],
    ['a rollback', 1],
  ] as const)(
    'J5: takes no more work after %s, and rests until it has the deployed code',
    async ([, day]) => {
      const { objects, keepWaking, callsTo, long } = await busyOn(2)
      Object.assign(objects.env, version(day))
      // the earlier code still sends wakes, too
      expect([await keepWaking(day, 2), long.aborted]).toEqual([[day], true])
      expect(callsTo(2).filter(({ status }) => status !== 204)).toHaveLength(1)
      expect(callsTo(2).at(-1)).toMatchObject({ status: 204 })
    },
  )

  it('J5: goes on working while a Preview sends wakes, and the deployed version costs no further request', async () => {
    const { objects, keepWaking, callsTo, long } = await busyOn(2)
    objects.resetScheduler()
    await keepWaking(2)
    expect(callsTo(-1)).toHaveLength(1)
    expect([await keepWaking(3, 2), long.aborted]).toEqual([[2], false])
    expect(callsTo(-1)).toHaveLength(1 + 4)
    expect(objects.calls.filter(({ status }) => status !== 204)).toEqual([])
  })

  it('J5: goes on working with the version that a gradual deployment has assigned to it', async () => {
    const { objects, keepWaking, callsTo, send } = await busyOn(2)
    Object.assign(objects.env, version(3))
    await send([{ all: true }], version(3))
    Object.assign(objects.env, version(2))
    await keepWaking(3)
    expect(await keepWaking(3)).toEqual([2])
    expect(callsTo(2).filter(({ status }) => status !== 204)).toHaveLength(1)
  })

  it('gets its wake even if nothing tells which version is deployed', async () => {
    const { send, drains, objects } = objectsWith(version(1))
    objects.isDown = (name) => name === 'anywhere -1'
    await send([{ all: true }])
    expect(drains).toHaveLength(1)
  })

  it('stops repeating it after more than the five minutes that a deploy may take', async () => {
    const { send, drains, clock, objects } = objectsWith(version(1))
    await send([{ all: true }, { all: true }], version(2))
    await clock.advance(hour)
    expect([drains.length, drains.at(-1)!.at > 300_000, objects.alarms]).toEqual([2 + 6, true, []])
  })
})

it.for<[string, string | undefined, string]>([
  ['ep-a-1-pooler.us-east-2.aws.neon.tech', undefined, 'enam'],
  ['ep-a-1.westus3.azure.neon.tech', undefined, 'wnam'],
  ['aws-0-eu-central-1.pooler.supabase.com', undefined, 'weur'],
  ['shop.abc.ap-southeast-2.rds.amazonaws.com', undefined, 'oc'],
  ['ep-a-1.ap-southeast-1.aws.neon.tech', undefined, 'apac'],
  ['ep-a-1.us-east-2.aws.neon.tech', 'eeur', 'eeur'],
  ['db.example', undefined, 'anywhere'],
])('with a database at %s and the location %s, objects are in %s', async ([host, location, wanted]) => {
  const asked: unknown[] = []
  const get = (...given: unknown[]) => ({
    fetch: async () => new Response(null, { status: asked.push(given) && 204 }),
  })
  await objectsOf({
    MILLRACE_OBJECTS: { idFromName: String, get },
    MILLRACE_OBJECTS_LOCATION: location,
    DATABASE_URL: `postgres://${host}/shop`,
  }).call(1, {})
  expect(asked).toEqual([[`${wanted} 1`, wanted === 'anywhere' ? undefined : { locationHint: wanted }]])
})

it('an unknown location or a missing binding is an error that names the setting', () => {
  const { env } = objectsWith({ MILLRACE_OBJECTS_LOCATION: 'paris' }).objects
  expect(() => objectsOf(env)).toThrow('MILLRACE_OBJECTS_LOCATION must be one of wnam, enam')
  expect(() => objectsOf({ MILLRACE_OBJECTS: 'yes' })).toThrow('MILLRACE_OBJECTS must be the binding')
})

describe('with real drains', () => {
  const startPlatform = usePlatform()

  it('a drain that is full looks less often, but still notices a pause within two seconds', async () => {
    const platform = await startPlatform({ ...withObjects, subrequests: 2_000 })
    const ids = []
    for (let n = 0; n < 5; n++) ids.push((await platform.webhook(`c${n}`, { tenant: `c${n}` })).id)
    await platform.publish(numbered(150, (n) => ({ tenant: `c${n % 5}` })))
    await platform.untilArrived(1)
    await platform.advance(1_500)
    expect(platform.statements.filter((text) => text.includes('find_work_for_drain'))).toHaveLength(1)
    const pausedAt = platform.now
    await platform.time.finish(platform.quietStore.webhooks.pause(ids[0]!))
    await platform.advance(2_000)
    const lastMs = platform.endpoints.at('c0').at(-1)!.begun - pausedAt
    expect(lastMs).toBeLessThan(2_000)
  })

  it('a backlog spreads at once, new work passes it, and afterwards nothing is active, set or sent', async () => {
    const platform = await startPlatform({ ...withObjects, subrequests: 2_000 })
    const [long, quick] = [await platform.target('long', 30_000), await platform.target('quick')]
    platform.endpoints.answer = ({ to }) => ({ afterMs: to === 'long' ? 12_000 : 10 })
    await long.sendMany(numbered(40))
    await platform.advance(1_500)
    expect(mostAtOnce(platform.endpoints.arrivals)).toBe(40)
    await quick.send({ data: 0 })
    await platform.advance(500)
    expectEachOnce(platform.endpoints.at('quick'), 1)

    await platform.advance(120_000)
    expectEachOnce(platform.endpoints.at('long'), 40)
    const { objects, statements } = platform
    const counts = [objects.calls.length, statements.length]
    expect([objects.active, objects.alarms]).toEqual([[], []])
    await platform.advance(48 * hour)
    expect([objects.calls.length, statements.length]).toEqual(counts)
  })
})
