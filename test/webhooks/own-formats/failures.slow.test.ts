import { expect } from 'vitest'
import type { CreatedWebhook, WebhookInput } from '../../../src/base/api/webhook.ts'
import type { App, Format, FormatInput } from '../../../src/app/entries/node-app.ts'
import { urlOf } from '../../runtime/edge/support/driven-endpoints.ts'
import type { DrivenPlatform, PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { dataOf, expectEachOnce, numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { startedApps, withObjects } from '../../runtime/edge/support/ways.ts'
import { describeInTurns } from '../../support/taking-turns.ts'

const start = usePlatform()

const works: Format = ({ event, attempt }) => ({ body: JSON.stringify({ data: event.data, attempt }) })
const hangs = (): Promise<never> => new Promise(() => {})
let format: Format
let calls: FormatInput[]

function declare(app: App): void {
  app.stream('orders', { formats: { own: (input) => (calls.push(input), format(input)) } })
}

async function open(way: PlatformOptions, given: Format): Promise<DrivenPlatform> {
  ;[format, calls] = [given, []]
  const platform = await start({ ...way, app: declare, env: { MILLRACE_MAX_DRAINS: '1' } })
  await platform.advance(1_000)
  return platform
}

function create(
  platform: DrivenPlatform,
  name: string,
  more?: Partial<WebhookInput>,
): Promise<CreatedWebhook> {
  return platform.call('POST', '/v1/webhooks', { stream: 'orders', url: urlOf(name), format: 'own', ...more })
}

const bothWays = [
  ['started apps', startedApps],
  // that leaves five places
  ['drains on Durable Objects', { ...withObjects, subrequests: 38 }],
] as const

describeInTurns(bothWays, 'in %s', ([, way], it) => {
  it('W22: a format that throws ends the one try of a given-up event', async () => {
    const platform = await open(way, (input) => {
      if (input.event.data === 0) throw new Error('cannot format')
      return works(input)
    })
    const { webhooks } = platform.store
    const { id } = await create(platform, 'shop')
    await platform.publish([{ data: 0, key: 'k' }])
    await platform.advance(2_000)
    await platform.time.finish(webhooks.giveUp(id, (await webhooks.deliveries(id)).deliveries[0].offset))
    await platform.call('POST', `/v1/webhooks/${id}/recover`)
    await platform.publish([{ data: 1, key: 'k' }])
    await platform.advance(10_000)

    expect(calls.map(({ event }) => event.data)).toEqual([0, 0, 1])
    expect(await platform.sql('select state from millrace.deliveries')).toEqual([{ state: 'dead' }])
  })

  it('W10: a format that throws costs no attempt, keeps the order, backs off, and goes on once it is fixed', async () => {
    const platform = await open(way, (input) => {
      if (input.event.data === 0) throw new Error(`cannot sign with ${input.secret}`)
      return works(input)
    })
    const { id } = await create(platform, 'shop', { maxAttempts: 1, secret: 'the secret of the shop' })
    await platform.publish(numbered(4, (n) => ({ key: `k${n % 2}` })))
    await platform.advance(170_000)

    expect(dataOf(platform.endpoints.arrivals)).toEqual([1, 3])
    // after 0, 5, 10, 20, 40, 80 and 160 seconds, each a little later
    expect(calls.filter(({ event }) => event.data === 0).length).toBeOneOf([6, 7])
    const error = 'Error: cannot sign with ***'
    expect(
      await platform.sql("select attempts, format_error from millrace.deliveries where state = 'retrying'"),
    ).toEqual([{ attempts: 0, format_error: error }])
    expect(await platform.store.webhooks.get(id)).toMatchObject({
      state: 'active',
      failingSince: null,
      blocked: 1,
    })
    expect(JSON.stringify(platform.logs)).toContain(error)
    expect(JSON.stringify(platform.logs)).not.toContain('secret of the shop')
    const senders = way === startedApps ? 2 : 7
    expect(
      platform.logs.filter(({ message }) => message.includes('format has failed')).length,
    ).toBeLessThanOrEqual(senders)

    format = works
    await platform.untilArrived(4, 300_000)
    await platform.advance(2_000)
    expect(platform.endpoints.arrivals.slice(2).map(({ body }) => body)).toEqual([
      '{"data":0,"attempt":1}',
      '{"data":2,"attempt":1}',
    ])
    expect(await platform.sql('select from millrace.deliveries')).toEqual([])
  })

  it('W10: a format that hangs is aborted, and delays no other webhook or key', async () => {
    const platform = await open(way, (input) =>
      input.webhook.url === urlOf('good') && input.event.data !== 0 ? works(input) : hangs(),
    )
    // more than a drain has places
    for (let n = 0; n < 8; n++) await create(platform, `stuck${n}`)
    await create(platform, 'good')
    await create(platform, 'plain', { format: 'standard' })
    await platform.advance(2_000)
    await platform.publish(numbered(2, (n) => ({ key: `k${n}` })))
    const allCalled = (): boolean => new Set(calls.map(({ webhook }) => webhook.id)).size >= 9
    await platform.time.until(() => allCalled() && platform.endpoints.arrivals.length >= 3, 4_000)
    expect(dataOf(platform.endpoints.at('good'))).toEqual([1])
    const { signal } = calls[0]!
    expect(signal.aborted).toBe(false)
    await platform.advance(7_000)
    expect(signal.aborted).toBe(true)
    expect(await platform.sql('select distinct attempts, format_error from millrace.deliveries')).toEqual([
      { attempts: 0, format_error: 'the format took longer than 5000 ms' },
    ])
  })

  it('W10: a backlog for a format that hangs is put off as a whole, and loses nothing', async () => {
    const platform = await open(way, hangs)
    await create(platform, 'shop')
    await platform.publish(numbered(100, (n) => ({ key: `k${n}` })))
    // one by one, it would take 500 seconds. A drain with so few requests only takes a third of the events
    await platform.advance(way === startedApps ? 12_000 : 40_000)
    expect(await platform.sql('select from millrace.deliveries where format_error is not null')).toHaveLength(
      100,
    )
    format = works
    await platform.untilArrived(100, 120_000)
    expectEachOnce(platform.endpoints.arrivals, 100)
  })

  it('W3: a slow format keeps the order and the rate limit, and runs once for each request', async () => {
    const platform = await open(way, async (input) => {
      await new Promise((resolve) => setTimeout(resolve, Number(input.event.data) % 3 === 0 ? 900 : 5))
      return works(input)
    })
    await create(platform, 'shop', { rateLimit: 2 })
    await platform.publish(numbered(12, (n) => ({ key: `k${n % 2}` })))
    await platform.untilArrived(12, 30_000)
    const { arrivals } = platform.endpoints
    expect(dataOf(arrivals).filter((n) => n % 2 === 0)).toEqual([0, 2, 4, 6, 8, 10])
    expectEachOnce(arrivals, 12)
    expect(arrivals.at(-1)!.begun - arrivals[0]!.begun).toBeGreaterThanOrEqual(5_000)
    expect(calls.length).toBeLessThanOrEqual(14)
  })
})
