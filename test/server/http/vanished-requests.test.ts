// In workerd, a request whose client leaves gets no abort, and its timers never fire. left-streams.release.test.ts has the real one.
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { createKey } from '../../../src/admin/keys/create-key.ts'
import type { Clock, TimerHandle } from '../../../src/base/ports/ports.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWaker } from '../../../src/base/ports/waker.ts'
import { pollInTurns } from '../../../src/events/streams/live/poll-in-turns.ts'
import { Tails } from '../../../src/events/streams/live/tails.ts'
import { createNotifier } from '../../../src/postgres/wakes/notifier.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { createPlaces } from '../../../src/server/http/places.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { openDb, type OpenDb } from '../../work/queues/support.ts'
import { sealer } from '../../support/encryption.ts'

let open: OpenDb
beforeAll(async () => void (open = await openDb()))
afterAll(() => open.close())

function createPlatform() {
  const driven = createDrivenClock()
  const timers: TimerHandle[] = []
  const clock: Clock = {
    ...driven,
    setTimeout: (fn, ms) => timers[timers.push(driven.setTimeout(fn, ms)) - 1]!,
  }
  const vanish = (): void => timers.splice(0).forEach(driven.clearTimeout)
  return { driven, ports: { ...createSystemPorts(), clock }, vanish }
}

it('an event stream keeps its place while it is open, and loses it 25 seconds after it has vanished', async () => {
  const { driven, ports, vanish } = createPlatform()
  const app = createApp({
    db: open.db,
    rootKey: 'a-root-key-for-these-tests',
    ports,
    targetPolicy: {},
    sealer,
    waitLimits: { perKey: 1, inAll: 1 },
    attach: () => createWaker({ ports }),
  })
  const { key } = await createKey(open.db, { name: 'a', scopes: ['read'] })
  const headers = { authorization: `Bearer ${key}`, accept: 'text/event-stream' }
  const follow = async (): Promise<number> => (await app.request('/v1/streams/s/events', { headers })).status
  expect(await follow()).toBe(200)
  await driven.advance(120_000)
  expect(await follow()).toBe(429)
  vanish()
  await driven.advance(25_000)
  expect([await follow(), await follow()]).toEqual([200, 429])
})

it('a place lasts for its wait, is only freed once, and comes back with a late renewal', async () => {
  const clock = createDrivenClock()
  const places = createPlaces({ inAll: 2 }, clock)
  const take = () => places.take('token', 'issuer', 30_000)
  const first = take()
  await clock.advance(30_000)
  expect(take).toThrow('requests waiting')
  await clock.advance(10_000)
  const second = take()
  first.leave()
  expect(take).toThrow('requests waiting')
  await clock.advance(40_000)
  take().leave()
  second.renew()
  expect(take).toThrow('requests waiting')
})

it('nobody relies on the polls of a reader that has vanished', async () => {
  const { driven, ports, vanish } = createPlatform()
  const tails = new Tails(open.db, ports.clock)
  const [waiting, at] = [pollInTurns(tails, ports.clock), tails.use('s', null)]
  void waiting.forReader(new AbortController().signal)(at)
  expect(waiting.isReading(at.tail)).toBe(true)
  vanish()
  await driven.advance(2_000)
  expect(waiting.isReading(at.tail)).toBe(false)
})

it('a store in workerd forgets a subscriber that has vanished, but wakes and ends one that has only paused', async () => {
  vi.stubGlobal('navigator', { userAgent: 'Cloudflare-Workers' })
  onTestFinished(() => void vi.unstubAllGlobals())
  const { driven, ports, vanish } = createPlatform()
  const notifier = createNotifier({
    connect: () => open.db.connectDirect(),
    schema: 'millrace',
    ports,
    listen: false,
  })
  notifier.start()
  const onVanished = vi.fn<() => void>()
  void notifier.attach('s1').wait().then(onVanished)
  vanish()
  const paused = notifier.attach('s1')
  await driven.advance(70_000)
  notifier.attach('s2').close()
  const [polled] = await Promise.all([paused.wait(), driven.advance(1_000)])
  const [woken] = await Promise.all([paused.wait(), notifier.ring('s1')])
  const [ended] = await Promise.all([paused.wait(), notifier.close()])
  expect([polled, woken, ended]).toEqual(['poll', 'woken', 'aborted'])
  expect(onVanished).not.toHaveBeenCalled()
})
