import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { WakeMode } from '../../../src/base/ports/waker.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { createHarness, notification, soon, take, type Harness } from './support/harness.ts'

let harness: Harness
beforeEach(async () => {
  harness = await createHarness()
})
afterEach(() => harness.close())

async function send(channel: string, payload: string): Promise<void> {
  await harness.outside.query('select pg_catalog.pg_notify($1, $2)', [channel, payload])
}

describe('a lost connection', () => {
  it('N2: is made again, also when the first attempts are refused, and every listener is told', async () => {
    const notifier = harness.notifier()
    const modes: WakeMode[] = []
    notifier.onMode((mode) => modes.push(mode))
    const listeners = ['a', 'a', 'b', 'c'].map((channel) => notifier.listen(channel))
    notifier.start()
    await notifier.waitFor('listening')
    const reads = listeners.map((listener) => take(listener, 2))

    harness.proxy.refuse()
    const before = harness.proxy.accepted()
    await harness.proxy.waitForAccepted(before + 2)
    expect(notifier.mode).toBe('degraded')
    expect(notifier.lastError).toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
    await send('a', 'in the gap')
    harness.proxy.heal()
    await soon(notifier.waitFor('listening'), 'listening')

    for (const channel of ['a', 'b', 'c']) await send(channel, 'after')
    const values = await soon(Promise.all(reads), 'values')
    expect(values).toEqual(
      listeners.map(({ channel }) => [{ kind: 'reconnected' }, notification(channel, 'after')]),
    )
    expect(modes).toEqual(['listening', 'degraded', 'listening'])
    expect(notifier.lastError).toBeUndefined()
  })

  it('N2: tells of it only when the LISTENs stand: what is sent from then on arrives', async () => {
    const notifier = harness.notifier()
    const listener = notifier.listen('c')
    notifier.start()
    await notifier.waitFor('listening')
    for (let round = 0; round < 5; round++) {
      expect(await harness.terminate()).toBeGreaterThan(0)
      expect(await take(listener, 1)).toEqual([{ kind: 'reconnected' }])
      await send('c', `round ${round}`)
      expect(await take(listener, 1)).toEqual([notification('c', `round ${round}`)])
    }
  })

  it('S7: raises every flag, since a wake may have been missed', async () => {
    const notifier = harness.notifier()
    const wakes = (['s1', 's2', 'q1'] as const).map((subject) => notifier.attach(subject))
    notifier.start()
    await notifier.waitFor('listening')
    for (const wake of wakes) wake.forget()
    await harness.terminate()
    for (const wake of wakes) expect(await soon(wake.wait(), 'a wake')).toBe('woken')
    expect(notifier.mode).toBe('listening')
  })

  it('does not disturb who listens from the gap on', async () => {
    const notifier = harness.notifier()
    notifier.start()
    await notifier.waitFor('listening')
    harness.proxy.refuse()
    await soon(notifier.waitFor('degraded'), 'degraded')
    const listener = notifier.listen('late')
    harness.proxy.heal()
    await soon(listener.ready, 'ready')
    expect(await take(listener, 1)).toEqual([{ kind: 'reconnected' }])
    await send('late', 'x')
    expect(await take(listener, 1)).toEqual([notification('late', 'x')])
  })

  it('proves itself from its own session the second time, not with another connection', async () => {
    const notifier = harness.notifier()
    notifier.start()
    await notifier.waitFor('listening')
    expect(harness.connections).toHaveLength(2)
    await Promise.all([soon(notifier.waitFor('degraded'), 'degraded'), harness.terminate()])
    await soon(notifier.waitFor('listening'), 'listening')
    expect(harness.connections).toHaveLength(3)
  })
})

describe('a half-open connection', () => {
  it('is noticed after a write that it does not hear, though no reset ever comes', async () => {
    const clock = createDrivenClock()
    const notifier = harness.notifier({ ports: { ...harness.ports, clock } })
    const listener = notifier.listen('c')
    notifier.start()
    await soon(notifier.waitFor('listening'), 'listening')
    harness.proxy.blackhole()
    // the notification of the self-test no longer counts after a second
    await clock.advance(1000)
    notifier.expectWake!()
    // the beat after 1 s, and 10 s for its answer. Closing the socket then takes up to 2 s of real time
    await clock.advance(11_000)
    await soon(notifier.waitFor('degraded'), 'degraded')
    expect(notifier.lastError?.message).toContain('the heartbeat')

    harness.proxy.heal()
    await soon(clock.waitForTimers(1), 'the wait before the next attempt')
    await clock.advance(2000)
    await soon(notifier.waitFor('listening'), 'listening')
    expect(await take(listener, 1)).toEqual([{ kind: 'reconnected' }])
  })

  it('spends no SQL on an idle connection unless asked to', async () => {
    const clock = createDrivenClock()
    const notifier = harness.notifier({ ports: { ...harness.ports, clock } })
    notifier.start()
    await soon(notifier.waitFor('listening'), 'listening')
    expect(clock.pending()).toBe(0)
  })

  it('is given up while it connects, too', async () => {
    const clock = createDrivenClock()
    harness.proxy.blackhole()
    const notifier = harness.notifier({ ports: { ...harness.ports, clock } })
    notifier.start()
    await harness.proxy.waitForAccepted(1)
    await clock.advance(15_000)
    await soon(notifier.waitFor('degraded'), 'degraded')
    expect(notifier.lastError).toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
    harness.proxy.heal()
    await soon(clock.waitForTimers(1), 'the wait before the next attempt')
    await clock.advance(50)
    await soon(notifier.waitFor('listening'), 'listening')
  })
})

describe('the attempts to connect', () => {
  it('come at doubling intervals while nobody answers, and at short ones after 30 s up', async () => {
    const clock = createDrivenClock()
    let reachable = false
    const attempts: number[] = []
    const notifier = harness.notifier({
      ports: { ...harness.ports, clock, random: () => 0.999_999 },
      connect: (signal) => {
        attempts.push(clock.now())
        return reachable ? harness.connect(signal) : Promise.reject(new Error('nobody there'))
      },
    })
    notifier.start()
    await soon(notifier.waitFor('degraded'), 'degraded')
    await clock.advance(9000)
    const gaps = attempts.slice(1).map((at, n) => Math.round(at - attempts[n]!))
    expect(gaps).toEqual([50, 100, 200, 400, 800, 1600, 2000, 2000])

    reachable = true
    await clock.advance(2000)
    await soon(notifier.waitFor('listening'), 'listening')
    await loseAfter(29_999)
    expect(Math.round(clock.nextIn()!)).toBe(2000)
    await clock.advance(2000)
    await soon(notifier.waitFor('listening'), 'listening')
    await loseAfter(30_000)
    expect(Math.round(clock.nextIn()!)).toBe(50)

    async function loseAfter(ms: number): Promise<void> {
      await clock.advance(ms)
      await harness.terminate()
      await soon(notifier.waitFor('degraded'), 'degraded')
      await soon(clock.waitForTimers(1), 'the wait before the next attempt')
    }
  })
})
