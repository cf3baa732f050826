import { describe, expect, it } from 'vitest'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { drainsOrAll } from './support/driven-ways.ts'

const second = 1_000
const minute = 60 * second
const startPlatform = usePlatform()

describe.for(drainsOrAll)('early tries with %s', ([, way, tenant]) => {
  /** The first event of each key has failed twice, and its third attempt is planned for five minutes later. A 530 has no ladder. */
  async function afterTwoAttempts(input = {}, answer = { status: 530 }, keys = ['a']) {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant, ...input })
    const { endpoints, store } = platform
    let published = 0
    const publish = (...keys) => platform.publish(keys.map((key) => ({ data: published++, key, tenant })))
    endpoints.answer = () => answer
    await publish(...keys)
    await platform.advance(10 * second)
    const head = async () => ({
      ...(await store.webhooks.deliveries(id)).deliveries.at(-1).trouble,
      nextRequestAt: null,
    })
    /** What arrives in the next so many milliseconds. */
    async function within(ms) {
      const before = endpoints.arrivals.length
      await platform.advance(ms)
      return endpoints.arrivals.slice(before).map(({ data }) => data)
    }
    return { platform, endpoints, webhooks: store.webhooks, id, publish, head, within }
  }

  it.for(['key', 'stream'])(
    'W18: in %s order, the next event brings its backlog at once',
    async (ordering) => {
      const { platform, endpoints, webhooks, id, publish, within } = await afterTwoAttempts({ ordering })
      await publish('a')
      await platform.advance(20 * minute)
      endpoints.answer = () => ({})
      await publish('a')
      expect(await within(2 * second)).toEqual([0, 1, 2])
      const { attempts } = await webhooks.attempts(id, {
        offset: (await webhooks.attempts(id)).attempts.at(-1).offset,
      })
      expect(
        attempts.filter(({ early }) => !early).map(({ attempt, outcome }) => [attempt, outcome]),
      ).toEqual([
        [4, 'delivered'],
        [3, 'retry'],
        [2, 'retry'],
        [1, 'retry'],
      ])
    },
  )

  it('W18: an early try that fails leaves the count and the planned time, and is logged as early', async () => {
    const { platform, webhooks, id, publish, head, within } = await afterTwoAttempts()
    const before = await head()
    await publish('a')
    expect(await within(3 * second)).toEqual([0])
    expect(await head()).toEqual(before)
    expect(await within(minute)).toEqual([0])
    expect(await head()).toEqual(before)
    expect((await webhooks.attempts(id)).attempts.map(({ attempt, early }) => [attempt, early])).toEqual([
      [3, true],
      [3, true],
      [2, undefined],
      [1, undefined],
    ])
    // somebody who asks for a retry gets an attempt
    expect(await webhooks.retryAll(id)).toBe(1)
    await platform.advance(2 * second)
    expect(await head()).toMatchObject({ attempts: 3 })
  })

  it.for([410, 422])('W18: the status %i of an early try ends nothing', async (status) => {
    const { endpoints, webhooks, id, publish, head, within } = await afterTwoAttempts({ giveUpOn: [422] })
    endpoints.answer = () => ({ status })
    await publish('a')
    expect(await within(minute)).toEqual([0])
    expect(await head()).toMatchObject({ attempts: 2, status })
    expect(await webhooks.get(id)).toMatchObject({ state: 'active', dead: 0 })
  })

  it.for(['key', 'stream'])('W18: in %s order, a key is tried once a second at most', async (ordering) => {
    const { platform, endpoints, publish } = await afterTwoAttempts({ ordering }, { status: 521 })
    for (let n = 0; n < 30; n++) {
      await publish('a')
      await platform.advance(200)
    }
    const times = endpoints.arrivals.slice(2).map(({ begun }) => begun)
    expect(times.length).toBeGreaterThan(2)
    expect(Math.min(...times.slice(1).map((time, n) => time - times[n]))).toBeGreaterThanOrEqual(second)
  })

  it.for([
    ['the request may have reached the code', {}, { status: 500 }],
    ['the connection was reset', {}, { status: 0 }],
    ['it has its own schedule', { scheduleMs: [0, 5 * second, 5 * minute] }, { status: 530 }],
    ['the next attempt is the last', { maxAttempts: 3 }, { status: 530 }],
  ])('W18: a waiting event lends no try if %s', async ([, input, answer]) => {
    const { publish, within } = await afterTwoAttempts(input, answer)
    await publish('a')
    expect(await within(4 * minute)).toEqual([])
  })

  it('W18: an event of another type lends no try', async () => {
    const { platform, publish, within } = await afterTwoAttempts({ ordering: 'stream', types: ['ma*'] })
    await platform.store.stream('orders').publish({ type: 'other', data: 9, tenant })
    expect(await within(minute)).toEqual([])
    await publish('a')
    expect(await within(2 * second)).toEqual([0])
  })

  it('W18: no early try comes before `Retry-After`, or during a pause', async () => {
    const answer = { status: 503, headers: { 'retry-after': '100' } }
    const { platform, endpoints, webhooks, id, publish, within } = await afterTwoAttempts()
    endpoints.answer = () => answer
    await publish('a')
    expect(await within(2 * second)).toEqual([0])
    await publish('a')
    expect(await within(98 * second)).toEqual([])
    expect(await within(5 * second)).toEqual([0])
    await platform.time.finish(webhooks.pause(id))
    await publish('a')
    expect(await within(3 * minute)).toEqual([])
  })

  it.for(['key', 'stream'])(
    'W18: in %s order, `Retry-After` makes no event lend a try twice',
    async (ordering) => {
      const answer = { status: 530, headers: { 'retry-after': '3' } }
      const { publish, within } = await afterTwoAttempts({ ordering }, answer)
      await publish('a')
      // its own third attempt, and the first three of the event behind it
      expect((await within(10 * minute)).length).toBeLessThanOrEqual(4)
    },
  )

  it('W18: the last early try that an event may have keeps its `Retry-After`', async () => {
    const { platform, endpoints, publish, within } = await afterTwoAttempts()
    await platform.sql('update millrace.deliveries set early_tries = 29')
    endpoints.answer = () => ({ status: 503, headers: { 'retry-after': '3600' } })
    await publish('a')
    expect(await within(59 * minute)).toEqual([0])
  })

  it('W18: a schedule of its own ends the early tries', async () => {
    const { webhooks, id, publish, within } = await afterTwoAttempts()
    await publish('a')
    expect(await within(2 * second)).toEqual([0])
    await webhooks.update(id, { scheduleMs: [0, 10 * minute] })
    await publish('a')
    expect(await within(4 * minute)).toEqual([])
  })

  it.for([
    ['an error', { status: 500 }],
    ['a reset', { status: 0 }],
    ['a 404', { status: 404 }],
  ])('W18: a success after %s brings the retries forward, once for each attempt', async ([, answer]) => {
    const { platform, endpoints, publish, within } = await afterTwoAttempts({}, answer, ['a', 'b', 'c'])
    endpoints.answer = ({ data }) => (data === 0 || data === 4 || data === 5 ? answer : {})
    await publish('d')
    expect((await within(3 * second)).toSorted()).toEqual([0, 1, 2, 3])
    // a second outage
    await publish('e', 'f')
    await platform.advance(2 * second)
    await publish('g')
    expect((await within(2 * second)).toSorted()).toEqual([4, 5, 6])
  })

  it('W18: one event that keeps failing beside successes keeps its schedule', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    platform.endpoints.answer = ({ data }) => ({ status: data === 0 ? 500 : 200 })
    for (const { data } of numbered(8)) {
      await platform.publish([{ data, key: `k${data}`, tenant }])
      await platform.advance(2 * second)
    }
    expect(platform.endpoints.arrivals.filter(({ data }) => data === 0)).toHaveLength(2)
  })

  it('W18: a request that still hangs at the recovery comes forward too', async () => {
    const { platform, endpoints, publish } = await afterTwoAttempts(
      { timeoutMs: 5 * second },
      { status: 500 },
    )
    endpoints.answer = ({ data }, attempt) => (data === 1 && attempt === 1 ? { afterMs: Infinity } : {})
    await publish('b')
    await platform.advance(500)
    await publish('c')
    await platform.advance(8 * second)
    expect(endpoints.arrivals.filter(({ data }) => data === 1)).toHaveLength(2)
  })
})

it('W18: `onAnswer` gets an early try only if it succeeds', async () => {
  const told = []
  const own = ({ event: { data } }) => ({
    body: JSON.stringify({ data }),
    onAnswer: ({ status }) => void told.push([data, status]),
  })
  const platform = await startPlatform({
    forwarders: 1,
    app: (app) => void app.stream('orders', { formats: { own } }),
  })
  await platform.advance(second)
  await platform.webhook('shop', { format: 'own' })
  for (const [data, status] of [530, 530, 200].entries()) {
    platform.endpoints.answer = () => ({ status })
    await platform.publish([{ data, key: 'a' }])
    await platform.advance(10 * second)
  }
  expect(platform.endpoints.arrivals).toHaveLength(7)
  expect(told).toEqual([
    [0, 530],
    [0, 530],
    [0, 200],
    [1, 200],
    [2, 200],
  ])
})
