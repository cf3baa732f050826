import { describe, expect, it } from 'vitest'
import { measureReaders } from '../../../src/admin/health/reader-metrics.ts'
import type { Overview } from '../../../src/base/api/overview.ts'
import type { ReaderProgress } from '../../../src/base/api/reader.ts'
import type { WebhookPage } from '../../../src/base/api/webhook.ts'
import type { Declare } from '../../runtime/edge/support/driven-app.ts'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { createRandom, testSeed } from '../../support/random.ts'
import {
  slowMs,
  unreadBy,
  type Model,
  type ModelEvent,
  type ModelReader,
  type Release,
} from './support/model.ts'
import { addConsumer, addWebhook, configure, fallBehind, minuteMs, operations } from './support/operations.ts'

const start = usePlatform()
const steps = extent(30, 300)
const weighted = Object.entries(operations).flatMap(([name, [weight]]) => Array<string>(weight).fill(name))
/** A horizon is noted within a minute of an event, and the next clean-up may be a minute away. */
const slackMs = 3 * minuteMs

const runs: number[] = []
let release: Release
const app: Declare = (own) => {
  const on = own.stream('orders').on('order.paid')
  const options = release.job === 'receipt' ? { on } : { on, replaces: 'receipt' }
  own.job(release.job, options, ({ data }) => void runs.push(data as number))
}
const ways: [string, PlatformOptions][] = [
  ['a forwarder', { forwarders: 1 }],
  ['two started apps', { app, forwarders: 2 }],
  ['drains', { app, queue: {}, cronMs: minuteMs }],
]

async function openModel(options: PlatformOptions, seed: string): Promise<Model> {
  release = { job: 'receipt', env: { VERCEL_DEPLOYMENT_ID: 'first' } }
  const platform = await start({ ...options, deployments: [release.env] })
  const model: Model = {
    ...{
      platform,
      release,
      random: createRandom(seed),
      events: [],
      published: 0,
      readers: [],
      trimmed: 0,
      failures: new Map(),
      slow: new Set(),
    },
    retention: { ageMs: null, count: null, keepUnread: null, since: 0 },
  }
  platform.endpoints.answer = ({ to, data }) => ({
    status: data % 3 === 0 ? (model.failures.get(to) ?? 200) : 200,
    ...(model.slow.has(to) && { afterMs: slowMs }),
  })
  runs.length = 0
  if (options.app !== undefined)
    model.readers.push({
      ...{ kind: 'job', name: 'receipt', missed: { least: 0, most: 0 } },
      ...{ matches: ({ type }) => type === 'order.paid', isDone: ({ number }) => runs.includes(number) },
    })
  await platform.advance(2 * minuteMs)
  const first = [
    configure,
    addConsumer,
    (own: Model) => addWebhook(own, 'picky'),
    addWebhook,
    addWebhook,
    addWebhook,
    addWebhook,
    fallBehind,
  ]
  for (const operation of first) await platform.time.finish(operation(model))
  await platform.advance(minuteMs)
  return model
}

/** Lets the work end, and a clean-up run after that. */
async function settle({ platform }: Model): Promise<void> {
  const endedWithin = (ms: number) =>
    platform.endpoints.arrivals.filter(({ ended }) => ended > platform.now - ms)
  // a webhook that is slowed down, or whose retry comes due, can go on after a pause
  do {
    do await platform.advance(5_000)
    while (endedWithin(2_000).length > 0)
    await platform.store.stream('other').publish({ type: 'tick', data: null })
    await platform.advance(2 * minuteMs + 7_000)
  } while (endedWithin(2 * minuteMs).some(({ status }) => status === 200))
}

/** @param before what each reader had unread when the step's operation had ended */
async function expectDeletions(model: Model, before: Map<ModelReader, ModelEvent[]>): Promise<void> {
  const { events } = await model.platform.store.stream('orders').read({ limit: 1000 })
  const stored = new Set(events.map(({ offset }) => offset))
  const gone = model.events.filter(({ offset }) => !stored.has(offset))
  model.events = model.events.filter(({ offset }) => stored.has(offset))
  for (const reader of model.readers) {
    const lost = unreadBy(reader, gone)
    reader.missed.least += lost.length
    reader.missed.most += gone.filter((event) => before.get(reader)!.includes(event)).length
    const wasDisabled = reader.isDisabled
    reader.isDisabled =
      reader.kind === 'webhook' && (await model.platform.store.webhooks.get(reader.name)).state === 'disabled'
    if (reader.kind === 'job' || (model.retention.keepUnread ?? !(wasDisabled || reader.isDisabled)))
      expect(
        lost.filter(({ offset }) => offset > model.trimmed),
        'deleted though unread',
      ).toEqual([])
    if (model.retention.keepUnread !== false)
      expect(
        gone.filter((event) => event.offset > model.trimmed && reader.isDead?.(event)),
        'deleted though a dead letter',
      ).toEqual([])
  }
  model.trimmed = 0
}

async function expectHolds({ platform, events, retention, readers }: Model): Promise<void> {
  const { ageMs, count, since } = retention
  const expired = events.filter(({ at }, index) =>
    ageMs === null ? index < events.length - count! : Math.max(at, since) < platform.now - ageMs - slackMs,
  )
  const { readerProblems } = await platform.call<Overview>('GET', '/v1/overview')
  const named = readerProblems.filter(({ problem }) => problem === 'holds').map(({ name }) => name)
  const holders = readers.filter(({ name }) => named.includes(name))
  const holdsOf = (reader: ModelReader, some: ModelEvent[]): ModelEvent[][] => [
    unreadBy(reader, some),
    some.filter((event) => reader.isDead?.(event)),
  ]
  // a webhook can be named twice: for its unread events, and for its dead letters
  for (const name of named)
    expect(
      holders
        .filter((one) => one.name === name)
        .flatMap((one) => holdsOf(one, events).filter(({ length }) => length > 0)).length,
    ).toBeGreaterThanOrEqual(named.filter((other) => other === name).length)
  const held = new Set(holders.flatMap((reader) => holdsOf(reader, expired).flat()))
  expect(
    expired.filter((event) => !held.has(event)),
    'kept for nobody',
  ).toEqual([])
}

async function expectSurfaces({ platform, readers, events }: Model): Promise<void> {
  const { store } = platform
  const { webhooks } = await platform.call<WebhookPage>('GET', '/v1/webhooks?stream=orders&limit=100')
  const { consumers, jobs } = (await store.stream('orders').info())!
  const metrics = await measureReaders(store.db)
  const alerts = (await store.stream('millrace.jobs').read({ limit: 1000 })).events.map(({ data }) => data)
  expect(consumers.length + jobs.length).toBe(readers.length)
  for (const reader of readers) {
    const { kind, name, missed } = reader
    const unread = unreadBy(reader, events)
    const shown = [...consumers, ...jobs].find((one) => one.name === name)!
    const others: Partial<ReaderProgress>[] =
      kind === 'webhook'
        ? [webhooks.find(({ id }) => id === name)!, await store.webhooks.get(name)]
        : [metrics.find((one) => one.reader === name)!]
    for (const one of [shown, ...others]) {
      expect(one, name).toMatchObject({
        missed: shown.missed,
        ...('unread' in one && { unread: unread.length }),
      })
      if ('lag' in one) expect(one.lag).toBe(unread.length)
      expect(Math.abs(one.lagMs! - (platform.now - (unread[0]?.at ?? platform.now))), name).toBeLessThan(
        1_000,
      )
    }
    expect(shown.missed, name).toBeGreaterThanOrEqual(missed.least)
    expect(shown.missed, name).toBeLessThanOrEqual(missed.most)
    missed.least = missed.most = shown.missed
    if (shown.missed > 0)
      expect(alerts).toContainEqual(expect.objectContaining({ reader: name, problem: 'missed' }))
  }
}

describe.each(ways)('with %s', { timeout: 120_000 + 3_000 * steps }, (way, options) => {
  it('U1, U2, U3: each event is done, stored or missed, none is kept for nobody, and all surfaces agree', async () => {
    const seed = `${testSeed()} ${way}`
    const model = await openModel(options, seed)
    const history: string[] = []
    for (let step = 0; step < steps; step++) {
      const name = model.random.pick(weighted)
      history.push(name)
      const earlier = new Map(model.readers.map((reader) => [reader, unreadBy(reader, model.events)]))
      await model.platform.time.finish(operations[name]![1](model))
      const before = new Map(
        model.readers.map((reader) => [
          reader,
          [...(earlier.get(reader) ?? []), ...unreadBy(reader, model.events)],
        ]),
      )
      await settle(model)
      try {
        await expectDeletions(model, before)
        await expectHolds(model)
        await expectSurfaces(model)
        expect(runs, 'run twice').toEqual([...new Set(runs)])
      } catch (error) {
        throw new Error(`seed "${seed}", after ${history.join(', ')}`, { cause: error })
      }
    }
  })
})
