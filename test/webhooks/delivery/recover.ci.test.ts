import { expect } from 'vitest'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { drivenWays } from './support/driven-ways.ts'

const second = 1_000
const minute = 60 * second
const startPlatform = usePlatform()
/** A step of one event. */
const stepOf = (id) => `select * from millrace.recover_deliveries('${id}', 1, 65536, null, null)`

describeInTurns(drivenWays, 'a recovery with %s', ([, way, tenant], it) => {
  /** An endpoint that answers 500. `fail` leaves retries, `refuse` given-up events, and `kill` events without attempts left. */
  async function outage(input = {}) {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant, giveUpOn: [422], ...input })
    const { endpoints, store } = platform
    const { webhooks } = store
    let published = 0
    const answer = (status, afterMs = 200) => (endpoints.answer = () => ({ status, afterMs }))
    const publish = (...keys) => platform.publish(keys.map((key) => ({ data: published++, key, tenant })))
    const publishTo =
      (status) =>
      async (...keys) => {
        answer(status)
        await publish(...keys)
        await platform.advance(10 * second)
        answer(500)
      }
    /** What the endpoint has accepted after so many more milliseconds. */
    async function accepted(ms = 5 * second) {
      await platform.advance(ms)
      return endpoints.arrivals.filter(({ status }) => status === 200).map(({ data }) => data)
    }
    const deliveries = async () => (await webhooks.deliveries(id)).deliveries.toReversed()
    const [fail, refuse] = [publishTo(500), publishTo(422)]
    async function kill(...keys) {
      await refuse(...keys)
      await platform.sql(`update millrace.deliveries set is_given_up = false where state = 'dead'`)
    }
    const alerts = () =>
      platform.sql(`select type from millrace.events where type ~ '^webhook.(exh|dis|fail|rec)'`)
    return {
      platform,
      endpoints,
      webhooks,
      id,
      answer,
      publish,
      fail,
      refuse,
      kill,
      accepted,
      deliveries,
      alerts,
    }
  }

  it.for(['key', 'stream'])('W22: in %s order, dead letters go before later events', async (ordering) => {
    const { webhooks, id, answer, fail, kill, accepted } = await outage({ ordering })
    await kill('a', 'a')
    await fail('a', 'a')
    answer(200)
    // with stream order, the last event waits in the stream
    expect(await webhooks.recover(id)).toEqual({ resent: ordering === 'key' ? 4 : 3, hasMore: false })
    expect(await accepted()).toEqual([0, 1, 2, 3])
    expect(await webhooks.recover(id)).toEqual({ resent: 0, hasMore: false })
  })

  /** Event 0, with the key `a`, is hopeless and given up. */
  async function givenUp(how, input = {}) {
    const scene = await outage(input)
    const { platform, webhooks, id, fail, refuse, deliveries } = scene
    await (how === 'giveUpOn' ? refuse('a') : fail('a'))
    const [{ offset }] = await deliveries()
    if (how === 'a skip') await platform.time.finish(webhooks.seek(id, { offset, skipRetries: true }))
    else await platform.time.finish(webhooks.giveUp(id, offset))
    if (how === 'an earlier release') await platform.sql('update millrace.deliveries set is_given_up = null')
    const refuseWith = (status) =>
      (scene.endpoints.answer = ({ data }) => (data === 0 ? { status, body: 'never' } : {}))
    const tries = () => scene.endpoints.arrivals.filter(({ data }) => data === 0).length
    return { ...scene, offset, refuseWith, tries }
  }

  it.for([
    ['giveUp', 'stream', 500],
    ['giveUp', 'key', 410],
    ['giveUpOn', 'key', 422],
    ['giveUpOn', 'stream', 503],
    ['a skip', 'key', 429],
    ['a skip', 'stream', 410],
    ['an earlier release', 'key', 500],
  ])('W22: an event given up by %s gets one try, in %s order, at a %i', async ([how, ordering, status]) => {
    const scene = await givenUp(how, { ordering })
    const { endpoints, webhooks, id, offset, fail, publish, accepted, deliveries, alerts, tries } = scene
    await fail('a', 'a')
    const [triesBefore, sentBefore] = [tries(), endpoints.arrivals.length]
    scene.refuseWith(status)
    await webhooks.recover(id)
    expect(await accepted()).toEqual([1, 2])
    expect(endpoints.arrivals.slice(sentBefore).map(({ data }) => data)).toEqual([0, 1, 2])
    expect((await deliveries())[0]).toMatchObject({ state: 'dead', trouble: { attempts: 1 } })
    expect(await webhooks.attempts(id, { offset })).toMatchObject({
      attempts: { 0: { attempt: 1, outcome: 'dead', status, answer: 'never' } },
    })

    // alone, and with the endpoint healthy
    const alertsBefore = await alerts()
    expect(await webhooks.recover(id)).toEqual({ resent: 1, hasMore: false })
    await accepted()
    expect(await webhooks.get(id)).toMatchObject({ state: 'active', failingSince: null })
    await publish('a')
    expect(await accepted(10 * minute)).toEqual([1, 2, 3])
    expect(tries()).toBe(triesBefore + 2)
    expect(await alerts()).toEqual(alertsBefore)
  })

  it.for([500, 422])(
    'W22: the one try raises no alert and disables nothing after a long outage, at a %i',
    async (status) => {
      const { platform, webhooks, id, refuseWith, accepted, alerts } = await givenUp('giveUp')
      await platform.sql(`update millrace.webhooks
      set failing_since = now() - interval '1000 hours', disable_after = now() - interval '800 hours'`)
      refuseWith(status)
      await webhooks.recover(id)
      await accepted()
      expect(await webhooks.get(id)).toMatchObject({ state: 'active' })
      expect(await alerts()).toEqual([])
    },
  )

  it('W22: the tries of many given-up events hold a stream up for less than a second each', async () => {
    const { endpoints, webhooks, id, publish, refuse, accepted } = await outage({ ordering: 'stream' })
    await refuse(...Array.from({ length: 20 }, () => 'a'))
    endpoints.answer = ({ data }) => ({ status: data < 20 ? 500 : 200 })
    await webhooks.recover(id)
    await publish('a')
    expect(await accepted(20 * second)).toEqual([20])
    expect(endpoints.arrivals).toHaveLength(41)
  })

  it("W22: another event's 410 beside the one try disables the webhook", async () => {
    const { webhooks, id, answer, publish, accepted, platform } = await givenUp('giveUp')
    await platform.time.finish(webhooks.pause(id))
    await publish('b')
    answer(410)
    await webhooks.recover(id)
    await webhooks.resume(id)
    await accepted()
    expect(await webhooks.get(id)).toMatchObject({ state: 'disabled' })
  })

  it.for(['retry', 'redrive'])('W22: %s gives a given-up event all its attempts', async (call) => {
    const { webhooks, id, offset, accepted, deliveries } = await givenUp('giveUp')
    await webhooks.recover(id)
    await accepted()
    await (call === 'retry' ? webhooks.retry(id, offset) : webhooks.redrive(id))
    await accepted(10 * second)
    expect((await deliveries())[0]).toMatchObject({ state: 'retrying', trouble: { attempts: 2 } })
  })

  it.for(['this', 'an earlier'])(
    'W22: an event that has died under %s release holds its key if it fails once more',
    async (release) => {
      const { platform, endpoints, webhooks, id, fail, accepted } = await outage({
        scheduleMs: [0, 4 * second],
        maxAttempts: 2,
      })
      await fail('a')
      await fail('a')
      if (release !== 'this') await platform.sql('update millrace.deliveries set is_given_up = null')
      let failures = 1
      endpoints.answer = () => ({ status: failures-- > 0 ? 500 : 200 })
      expect(await webhooks.recover(id)).toMatchObject({ resent: 2 })
      expect(await accepted(2 * second)).toEqual([])
      expect(await accepted()).toEqual([0, 1])
    },
  )

  it('W22: two callers at once count each event once', async () => {
    const { platform, webhooks, id, kill } = await outage()
    await kill('a', 'a', 'b')
    expect(await platform.sql(stepOf(id))).toMatchObject([{ o_resent: 1, o_has_more: true }])
    expect(await webhooks.recover(id)).toEqual({ resent: 2, hasMore: false })
    // the first caller goes on, as it was told to
    expect(await webhooks.recover(id)).toEqual({ resent: 0, hasMore: false })
    await platform.advance(6 * second)
    expect(await webhooks.recover(id)).toEqual({ resent: 3, hasMore: false })
  })

  it("W22: a new URL ends a slowdown, but not the pause between a recovery's steps", async () => {
    const { platform, webhooks, id, answer, publish, kill, accepted } = await outage()
    await kill('a', 'a')
    await platform.sql(`update millrace.webhooks
      set slowed_until = now() + interval '1 hour', slowdown_ends_at = now() + interval '1 hour'`)
    answer(200)
    await platform.sql(stepOf(id))
    await webhooks.update(id, { url: `${(await webhooks.get(id)).url}?new` })
    await publish('a')
    expect(await accepted()).toEqual([])
    expect(await platform.sql('select slowdown_ends_at from millrace.webhooks')).toEqual([
      { slowdown_ends_at: null },
    ])
    await webhooks.recover(id)
    expect(await accepted()).toEqual([0, 1, 2])
  })

  it('W22: puts events that a redrive has queued back in order', async () => {
    const { platform, endpoints, webhooks, id, fail, kill, accepted } = await outage()
    await kill('a', 'a')
    await fail('a')
    await webhooks.redrive(id)
    await platform.advance(10 * second)
    endpoints.answer = ({ data }) => ({ status: data === 0 ? 500 : 200 })
    await webhooks.recover(id)
    expect(await accepted()).toEqual([])
    endpoints.answer = () => ({})
    await webhooks.recover(id)
    expect(await accepted()).toEqual([0, 1, 2])
  })

  it.for([{}, { maxAttempts: 3, scheduleMs: [0, second, 60 * minute] }])(
    'W22: twenty tries by hand at a dead endpoint cost no attempt and no time, with %j',
    async (input) => {
      const { platform, endpoints, webhooks, id, fail, deliveries } = await outage(input)
      await fail('a', 'a')
      const plan = async () => [
        await deliveries(),
        await platform.sql('select disable_after from millrace.webhooks'),
      ]
      const before = await plan()
      for (let press = 0; press < 20; press++) {
        await (press % 2 ? webhooks.recover(id) : webhooks.retry(id, before[0][0].offset, { early: true }))
        await platform.advance(2 * second)
      }
      expect(endpoints.arrivals).toHaveLength(22)
      expect(await plan()).toEqual(before)
    },
  )

  it('W22: a retry keeps its attempts and its time while a dead letter goes first', async () => {
    const { endpoints, webhooks, id, fail, kill, accepted, deliveries } = await outage()
    await kill('a')
    await fail('a')
    const { attempts, dueAt } = (await deliveries())[1].trouble
    endpoints.answer = ({ data }) => ({ status: data === 0 ? 200 : 500 })
    await webhooks.recover(id)
    expect(await accepted()).toEqual([0])
    expect(endpoints.arrivals.at(-1).data).toBe(1)
    expect((await deliveries())[1].trouble).toMatchObject({ attempts, dueAt })
  })

  it('W22 W21: turns a disabled webhook on, and a 410 costs no attempt', async () => {
    const { platform, webhooks, id, answer, publish, accepted, deliveries } = await outage()
    answer(410)
    await publish('a', 'a')
    for (let press = 0; press < 3; press++) {
      await platform.advance(2 * second)
      expect(await webhooks.get(id)).toMatchObject({ state: 'disabled' })
      expect((await deliveries())[0].trouble.attempts).toBe(1)
      if (press === 2) answer(200)
      await webhooks.recover(id)
    }
    expect(await accepted()).toEqual([0, 1])
    await webhooks.recover(id)
    const states = (await webhooks.history(id)).flatMap(({ state }) => state ?? [])
    expect(states.toReversed().join()).toBe('disabled,active,disabled,active,disabled,active')
  })

  it('W22: leaves a pause alone, and an event that was given up before its turn', async () => {
    const { platform, webhooks, id, answer, publish, kill, accepted, deliveries } = await outage()
    await kill('a')
    await platform.time.finish(webhooks.pause(id))
    await publish('a', 'a')
    await platform.time.finish(webhooks.giveUp(id, (await deliveries())[2].offset))
    answer(200)
    expect(await webhooks.recover(id)).toMatchObject({ resent: 1 })
    expect(await accepted()).toEqual([])
    await webhooks.resume(id)
    expect(await accepted()).toEqual([0, 1])
    await webhooks.recover(id)
    expect(await accepted()).toEqual([0, 1, 2])
  })

  it('W22: a request that is under way and fails neither undoes it nor passes a dead letter', async () => {
    const { platform, endpoints, webhooks, id, answer, publish, fail, kill, accepted } = await outage()
    await kill('a')
    await fail('b')
    answer(500, 5 * second)
    await webhooks.retryAll(id)
    await publish('a')
    await platform.advance(2 * second)
    endpoints.answer = ({ data }) => ({ status: data === 0 ? 500 : 200 })
    await webhooks.recover(id)
    expect(await accepted(20 * second)).toEqual([1])
  })

  it('W22: a key goes on after a redriven request that was under way', async () => {
    const { platform, webhooks, id, answer, fail, kill, accepted } = await outage()
    await kill('a')
    await fail('a')
    answer(200, 5 * second)
    await webhooks.redrive(id)
    await platform.advance(2 * second)
    await webhooks.recover(id)
    expect(await accepted(20 * second)).toEqual([0, 1])
  })

  it('W22: sends nothing between its steps, and goes on by itself if none follows', async () => {
    const { platform, webhooks, id, answer, publish, fail, kill, accepted } = await outage()
    const step = () => platform.sql(stepOf(id))
    await kill('a', 'a')
    await fail('a')
    answer(200)
    expect(await step()).toMatchObject([{ o_resent: 1, o_has_more: true }])
    await publish('a')
    expect(await accepted(20 * second)).toEqual([])
    expect(await webhooks.recover(id)).toEqual({ resent: 2, hasMore: false })
    expect(await accepted()).toEqual([0, 1, 2, 3])

    await kill('b', 'b')
    answer(200)
    await step()
    await publish('c')
    expect((await accepted(35 * second)).slice(4).sort()).toEqual([4, 6])
    expect(await webhooks.recover(id)).toEqual({ resent: 1, hasMore: false })
  })

  it('W22: finds the pace of a rate limit, also with an own schedule', async () => {
    const { endpoints, webhooks, id, fail, accepted } = await outage({ scheduleMs: [0, second, 60 * minute] })
    await fail(...Array.from({ length: 20 }, (_, n) => `k${n}`))
    endpoints.answer = (now) =>
      endpoints.arrivals.filter(({ status, begun }) => status === 200 && begun > now.begun - second).length <
      5
        ? {}
        : { status: 429, headers: { 'retry-after': '1' } }
    await webhooks.recover(id)
    expect(await accepted(minute)).toHaveLength(20)
  })

  it('W22: steps that are far apart turn a disabled webhook on', async () => {
    const { platform, id, answer, kill } = await outage()
    await kill('a', 'b')
    await platform.sql(`update millrace.webhooks set state = 'disabled'`)
    answer(200)
    for (const o_turned_on of [false, true]) {
      expect(await platform.sql(stepOf(id))).toMatchObject([{ o_turned_on }])
      await platform.advance(minute)
    }
  })

  it('W22: dead letters whose events are deleted pause nothing', async () => {
    const { platform, id, answer, publish, kill, accepted } = await outage()
    await kill('a', 'b')
    await platform.sql(`delete from millrace.events where type = 'made'`)
    answer(200)
    expect(await platform.sql(stepOf(id))).toMatchObject([{ o_resent: 0, o_has_more: true }])
    await publish('a')
    expect(await accepted()).toEqual([2])
  })

  // it is costly, and drains take three times as long
  if (extent(!way.forwarders, false)) return

  it.inEveryWay('W22: new events wait behind more keys than a claim lists', async () => {
    const { platform, webhooks, id, answer, publish, accepted } = await outage()
    const count = 1_050
    await platform.time.finish(webhooks.pause(id))
    for (let from = 0; from < count; from += 350)
      await publish(...Array.from({ length: 350 }, (_, n) => `k${from + n}`))
    await platform.sql(`
      with w as (update millrace.webhooks set "offset" = millrace.last_offset() returning id)
      insert into millrace.deliveries (webhook_id, "offset", unit, state)
        select w.id, e."offset", e.key, 'dead' from w, millrace.events e where e.key like 'k%'`)
    await webhooks.recover(id)
    await publish(`k${count - 1}`)
    const [{ claim }] = await platform.sql(
      `select millrace.describe_webhooks(array['${id}'], null, null) as claim`,
    )
    expect(claim.length).toBeLessThan(3_000)
    answer(200, 10)
    await webhooks.resume(id)
    const all = await accepted(minute)
    expect(all).toHaveLength(count + 1)
    expect(all.filter((data) => data >= count - 1)).toEqual([count - 1, count])
  })
})
