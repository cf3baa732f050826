import { expect, it } from 'vitest'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { verifyWebhook } from '../../../src/webhooks/signing/verify.ts'
import { mostAtOnce, urlOf } from '../../runtime/edge/support/driven-endpoints.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { dataOf, expectEachOnce, numbered } from '../../runtime/edge/support/use-platform.ts'

const minute = 60_000

export function testWebhooks(start: () => Promise<DrivenPlatform>): void {
  it('W1: every matching event of a burst is delivered once, without waiting for a cron', async () => {
    const platform = await start()
    await platform.webhook('all')
    await platform.webhook('acme', { tenant: 'acme' })
    await platform.publish(numbered(80, (n) => ({ tenant: n < 30 ? 'acme' : 'globex' })))
    await platform.untilArrived(110, 30_000)
    await platform.advance(minute)
    expectEachOnce(platform.endpoints.at('all'), 80)
    expectEachOnce(platform.endpoints.at('acme'), 30)
  })

  it('W1: an event for an endpoint that hangs becomes a dead letter, and each attempt is logged', async () => {
    const platform = await start()
    const { id } = await platform.webhook('hangs', {
      timeoutMs: 30_000,
      maxAttempts: 2,
      scheduleMs: [0, 1_000],
    })
    platform.endpoints.answer = () => ({ afterMs: Infinity })
    await platform.publish(numbered(1))
    await platform.advance(3 * minute)
    expect(platform.endpoints.arrivals).toHaveLength(2)
    const error = expect.stringContaining('no complete answer')
    expect((await platform.store.webhooks.attempts(id)).attempts).toMatchObject([
      { attempt: 2, outcome: 'dead', error },
      { attempt: 1, outcome: 'retry', error },
    ])
    expect((await platform.store.webhooks.deliveries(id)).deliveries).toMatchObject([
      { state: 'dead', trouble: { error } },
    ])
  })

  it.for([false, true])('W13: after an outage, a seek with skipRetries: %s', async (skipRetries) => {
    const platform = await start()
    const { webhooks } = platform.store
    const { id } = await platform.webhook('acme', { scheduleMs: [0, 5 * minute] })
    platform.endpoints.answer = () => ({ status: 503 })
    await platform.publish(numbered(6, (n) => ({ key: `k${n % 2}` })))
    await platform.advance(10_000)
    await platform.time.finish(webhooks.pause(id))
    platform.endpoints.answer = () => ({})
    await platform.publish([{ data: 6, key: 'k0' }])
    await webhooks.seek(id, { time: new Date('2999-01-01'), skipRetries })
    expect(await webhooks.get(id)).toMatchObject(
      skipRetries ? { retrying: 0, blocked: 0, dead: 6 } : { retrying: 2, blocked: 4, dead: 0 },
    )
    await webhooks.resume(id)
    expect((await webhooks.failure(id))?.error).toBe(skipRetries ? undefined : 'answered 503')
    await platform.publish([{ data: 7, key: 'k0' }])
    await platform.advance(10 * minute)
    const arrived = (): number[] => dataOf(platform.endpoints.arrivals.slice(2)).toSorted()
    expect(arrived()).toEqual(skipRetries ? [7] : [0, 1, 2, 3, 4, 5, 7])
    expect(
      (await platform.store.stream('millrace.webhooks').read({ types: ['webhook.exhausted'] })).events,
    ).toEqual([])
    await webhooks.redrive(id)
    await platform.advance(minute)
    expect(arrived()).toEqual([0, 1, 2, 3, 4, 5, 7])
  })

  it('W13: skipWaiting resumes without the backlog and its retries, and a repeat loses nothing', async () => {
    const platform = await start()
    const { webhooks } = platform.store
    const { id } = await platform.webhook('acme', { tenant: 'acme', scheduleMs: [0, minute] })
    const publish = (data: number) => platform.publish([{ data, key: 'k', tenant: 'acme' }])
    platform.endpoints.answer = (_, attempt) => ({ status: attempt === 1 ? 503 : 200 })
    await publish(0)
    await platform.advance(10_000)
    await platform.time.finish(webhooks.pause(id))
    await publish(1)
    const resume = () => webhooks.resume(id, { skipWaiting: true })
    expect(await resume()).toMatchObject({ state: 'active', unread: 0, dead: 1, failingSince: null })
    await publish(2)
    await platform.advance(10_000)
    expect(await resume()).toMatchObject({ unread: 1, dead: 1 })
    await platform.advance(3 * minute)
    expect(dataOf(platform.endpoints.arrivals)).toEqual([0, 2, 2])
  })

  it('W1 W2: after a failure and after a crash, an event comes with the same id and body', async () => {
    const platform = await start()
    const { secret } = await platform.webhook('moody', { scheduleMs: [0, 2_000] })
    platform.endpoints.answer = (_, attempt) => ({ status: attempt === 1 ? 503 : 200 })
    await platform.publish(numbered(1))
    await platform.untilArrived(2, 2 * minute)
    for (const process of platform.running) process.kill()
    await platform.untilArrived(3, 2 * minute)
    await platform.publish([{ data: 1 }])
    await platform.untilArrived(4, 2_000)
    const now = platform.time.clock.date()
    const signed = await Promise.all(
      platform.endpoints.arrivals.map(({ headers, body }) => verifyWebhook({ headers, body, secret, now })),
    )
    expect(signed.map(({ id }) => id === signed[0]!.id)).toEqual([true, true, true, false])
    expect(new Set(platform.endpoints.arrivals.slice(0, 3).map(({ body }) => body)).size).toBe(1)
  })

  it('W1: a retry whose success is saved is not repeated, though the offset is still before it', async () => {
    const platform = await start()
    await platform.webhook('acme', { scheduleMs: [0, 10_000] })
    platform.endpoints.answer = ({ data }, attempt) => {
      if (data === 1 && attempt < 3) return { afterMs: 5_000 }
      return data === 2 && attempt === 1 ? { status: 500 } : {}
    }
    await platform.publish(numbered(3))
    // two workers die while they wait for event 1: the first has saved that event 2 failed, the second that it succeeded
    for (const arrived of [3, 5]) {
      await platform.untilArrived(arrived)
      await platform.advance(2_000)
      platform.senderOf(arrived - 1).kill()
    }
    await platform.advance(3 * minute)
    // a drain with one place sends the first attempt before the retry, so it has saved event 1 too
    expect([
      [0, 1, 1, 1, 2, 2],
      [0, 1, 1, 2, 2],
    ]).toContainEqual(dataOf(platform.endpoints.arrivals).toSorted((a, b) => a - b))
  })

  it.for<[string, Record<number, number>]>([
    ['the offset has just moved up to it', { 1: Infinity }],
    ['they were slow themselves', { 0: Infinity, 1: 3_500, 2: 1_500 }],
  ])('W1: successes behind an event that hangs are saved, though %s', async ([, delays]) => {
    const platform = await start()
    await platform.webhook('acme')
    platform.endpoints.answer = ({ data }, attempt) => ({ afterMs: (attempt === 1 && delays[data]) || 10 })
    await platform.publish(numbered(4))
    await platform.untilArrived(4)
    await platform.advance(6_000)
    platform.senderOf(0).kill()
    await platform.advance(3 * minute)
    const hanging = Number(Object.keys(delays)[0])
    expect(dataOf(platform.endpoints.arrivals.slice(4))).toEqual([hanging])
  })

  it('W3: an event waits until the one before it has succeeded or died', async () => {
    const platform = await start()
    for (const ordering of ['key', 'stream'] as const)
      await platform.webhook(ordering, { ordering, maxAttempts: 2, scheduleMs: [0, 3_000] })
    platform.endpoints.answer = ({ data }, attempt) => ({
      status: data === 3 || (data === 2 && attempt === 1) ? 500 : 200,
    })
    for (const event of numbered(6, (n) => ({ key: `key-${n % 2}` }))) await platform.publish([event])
    await platform.advance(3 * minute)
    const ofKey = (rest: number) => platform.endpoints.at('key').filter(({ data }) => data % 2 === rest)
    const units = [platform.endpoints.at('stream'), ofKey(0), ofKey(1)]
    expect(units.map(dataOf)).toEqual([
      [0, 1, 2, 2, 3, 3, 4, 5],
      [0, 2, 2, 4],
      [1, 3, 3, 5],
    ])
    expect(units.map(mostAtOnce)).toEqual([1, 1, 1])
  })

  it('W4: a key that fails and a webhook that hangs delay no others', async () => {
    const platform = await start()
    await platform.webhook('hangs')
    await platform.webhook('picky')
    platform.endpoints.answer = ({ to, data }) =>
      to === 'hangs' ? { afterMs: Infinity } : { status: data === 0 ? 500 : 200 }
    await platform.publish(numbered(8, (n) => ({ key: `key-${n % 4}` })))
    await platform.advance(3_000)
    await platform.publish([{ data: 8, key: 'key-1' }])
    await platform.advance(500)
    expect(dataOf(platform.endpoints.at('picky')).toSorted()).toEqual([0, 1, 2, 3, 5, 6, 7, 8])
  })

  it('the rate limit of a webhook holds for events that come one by one', async () => {
    const platform = await start()
    await platform.webhook('paced', { tenant: 'acme', rateLimit: 1 })
    platform.endpoints.answer = () => ({ afterMs: 20 })
    for (const event of numbered(10, () => ({ tenant: 'acme' }))) {
      await platform.publish([event])
      await platform.advance(450)
    }
    // one for each second that has begun, and one for the quiet second before
    expect(platform.endpoints.arrivals.length).toBeLessThanOrEqual(6)
    await platform.advance(10_000)
    expectEachOnce(platform.endpoints.arrivals, 10)
  })

  it('W5: a worker that thaws after its lease has ended sends nothing, and its failure does not count', async () => {
    const platform = await start()
    const { id } = await platform.webhook('once', { ordering: 'stream', maxAttempts: 1 })
    platform.endpoints.answer = ({ data }, attempt) => ({ status: data === 0 && attempt === 1 ? 500 : 200 })
    await platform.publish(numbered(2))
    await platform.untilArrived(1)
    platform.senderOf(0).freeze(40_000)
    await platform.advance(31_000)
    await platform.publish([{ data: 2 }])
    await platform.advance(minute)
    expect(dataOf(platform.endpoints.arrivals)).toEqual([0, 0, 1, 2])
    const { deliveries } = await platform.store.webhooks.deliveries(id)
    expect(deliveries.map(({ state }) => state)).toEqual(['delivered', 'delivered', 'delivered'])
  })

  it('W6: no request goes to a forbidden address that is already stored, and a redirect is a failure', async () => {
    const platform = await start()
    const stored = await platform.webhook('stored', { maxAttempts: 1 })
    const moved = await platform.webhook('moved', { maxAttempts: 1 })
    const jobs = await platform.target('jobs')
    await platform.sql(`update millrace.webhooks set url = 'https://0x7f.1/' where id = $1`, [stored.id])
    await platform.sql(`update millrace.queues set target_url = 'https://[::1]/'`)
    platform.endpoints.answer = () => ({ status: 307, headers: { location: urlOf('elsewhere') } })
    await platform.publish(numbered(1))
    await jobs.send({ data: 0, maxAttempts: 1 })
    await platform.advance(5_000)
    expect(platform.endpoints.arrivals).toMatchObject([{ to: 'moved' }])
    const forbidden = expect.stringContaining('forbidden')
    expect((await platform.store.webhooks.attempts(stored.id)).attempts).toMatchObject([{ error: forbidden }])
    expect((await platform.store.webhooks.attempts(moved.id)).attempts).toMatchObject([
      { status: 307, outcome: 'dead' },
    ])
    expect(await jobs.deadLetters()).toMatchObject([{ reason: forbidden }])
  })

  it('W7: a copy of the database delivers and fires nothing until it is adopted and resumed', async () => {
    const platform = await start()
    const { id } = await platform.webhook('customer')
    const jobs = await platform.target('jobs')
    await platform.sql(`update millrace.installation set database_identity = 'of the original'`)
    await platform.store.schedules.put('often', {
      target: { kind: 'queue', name: 'jobs' },
      data: 1,
      everyMs: minute,
    })
    await platform.publish(numbered(1))
    await jobs.send({ data: 0 })
    await platform.advance(2.5 * minute)
    expect(await jobs.stats()).toMatchObject({ ready: 1 })
    await adoptEnvironment(platform.store.db, {})
    await platform.publish([{ data: 1 }])
    await platform.advance(minute)
    expect(platform.endpoints.arrivals).toEqual([])
    await platform.store.webhooks.resume(id)
    await platform.advance(2_000)
    expectEachOnce(platform.endpoints.arrivals, 2)
  })
}
