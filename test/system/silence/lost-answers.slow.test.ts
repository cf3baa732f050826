import { describe, expect, it } from 'vitest'
import type { DrivenPlatform, PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { withObjects } from '../../runtime/edge/support/ways.ts'

const start = usePlatform()
const event = { type: 'made', data: 1 }
/** Its next poll comes too late for these tests. */
const polling = { forwarders: 1, env: { MILLRACE_LISTEN: '0', MILLRACE_POLL_MIN_MS: '60000' } }

/** Loses the answer to the next such statement, and returns whether that has happened. */
function loseAnswer(platform: DrivenPlatform, statement: RegExp): () => boolean {
  let isLost = false
  platform.fault = (text) => (isLost || !(isLost = statement.test(text)) ? undefined : 'answer lost')
  return () => isLost
}

describe.each<[string, PlatformOptions]>([
  ['a Worker', withObjects],
  ['a serverless app', { app() {}, queue: {} }],
  ['a started app that polls', { app() {}, ...polling }],
])('in %s', (_, way) => {
  it.each([
    ['/v1/streams/orders/events', /"(publish|append)\w*"\(/],
    ['/v1/queues/mails/messages', /"send\w*"\(/],
  ])('N5: what POST %s has committed arrives, although it has failed', async (path, statement) => {
    const platform = await start(way)
    await platform.webhook('shop')
    await platform.target('mails')
    await platform.advance(5_000)
    await platform.call('GET', '/v1/webhooks')
    await platform.advance(5_000)
    loseAnswer(platform, statement)
    await expect(platform.call('POST', path, event)).rejects.toThrow('DATABASE_UNAVAILABLE')
    await platform.advance(2_000)
    expect(platform.endpoints.arrivals).toHaveLength(1)
  })
})

describe('N5: a process that polls starts a run without its next poll, if the answer is lost', () => {
  it.each([
    ['to routing an event', /"route_to_triggers"\(/, {}],
    ['to routing with `runOptions`', /"route_chosen"\(/, { runOptions: () => ({ key: 'k' }) }],
  ])('%s', async (_, statement, options) => {
    let runs = 0
    const platform = await start({
      ...polling,
      app: (app) =>
        void app.job('count', { on: app.stream('orders').on('made'), ...options }, () => void runs++),
    })
    await platform.advance(10_000)
    const isLost = loseAnswer(platform, statement)
    await platform.call('POST', '/v1/streams/orders/events', event)
    await platform.advance(3_000)
    expect([isLost(), runs]).toEqual([true, 1])
  })

  it('to firing a schedule', async () => {
    let runs = 0
    const platform = await start({ ...polling, app: (app) => void app.job('count', {}, () => void runs++) })
    await platform.advance(5_000)
    const isLost = loseAnswer(platform, /"send_messages"\(/)
    await platform.call('PUT', '/v1/schedules/often', {
      target: { kind: 'queue', name: 'count' },
      everyMs: 20_000,
      data: 1,
    })
    await platform.time.until(isLost, 30_000)
    await platform.advance(3_000)
    expect(runs).toBe(1)
  })
})
