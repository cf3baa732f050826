import { describe, expect, it } from 'vitest'
import type { DrivenPlatform, PlatformOptions } from './support/driven-platform.ts'
import { usePlatform } from './support/use-platform.ts'
import { withObjects, withQueue } from './support/ways.ts'

const start = usePlatform()
const doorbell = {
  MILLRACE_DOORBELL_URL: 'https://forwarder.example',
  MILLRACE_DOORBELL_SECRET: '5c0e8b1f7a3d9462be07c4f1a8',
}

async function besideForwarder(options: PlatformOptions) {
  const platform = await start({ ...options, env: doorbell })
  platform.fetch = async () => Response.json({}, { status: 202 })
  await platform.cron()
  await platform.webhook('customer')
  const forwarder = platform.serve()
  await platform.advance(1_000)
  return { platform, forwarder }
}

async function expectRest(platform: DrivenPlatform): Promise<void> {
  await platform.advance(120_000)
  const before = platform.statements.length
  await platform.advance(3_600_000)
  expect(platform.statements.slice(before)).toEqual([])
}

describe.each<[string, PlatformOptions]>([
  ['Durable Objects', withObjects],
  ['an app without jobs, and a queue', { ...withQueue, app() {} }],
  [
    'an app with a job on the event',
    { ...withObjects, app: (app) => void app.job('email', { on: app.stream('orders').on() }, () => {}) },
  ],
])('after a forwarder has answered the ring, with %s', (_name, options) => {
  it.each([
    ['during its request', { afterMs: Infinity }, 100],
    ['before its retry', { status: 500 }, 1_000],
  ])('W1: a drain takes over with no later write if it dies %s', async (_when, first, livesMs) => {
    const { platform, forwarder } = await besideForwarder(options)
    platform.endpoints.answer = (_arrival, attempt) => (attempt === 1 ? first : {})
    await platform.publish([{ data: 1 }])
    await platform.untilArrived(1, 2_000)
    await platform.advance(livesMs)
    forwarder.end()
    await platform.untilArrived(2, 62_000)
    expect([0, 1].map((index) => platform.senderOf(index) === forwarder)).toEqual([true, false])
    await expectRest(platform)
  })

  it('W1: if it dies within a burst that shares rings, a drain delivers the rest within a second', async () => {
    const platform = await start({ ...options, env: doorbell })
    platform.fetch = async () => Response.json({ mode: 'listening' }, { status: 202 })
    await platform.cron()
    await platform.webhook('customer')
    for (let data = 0; data < 3; data++) await platform.publish([{ data }])
    platform.fetch = async () => new Response(null, { status: 502 })
    await platform.publish([{ data: 3 }])
    await platform.untilArrived(4, 1_000)
    await expectRest(platform)
  })
})

it('a forwarder that lives delivers everything, and the writes of half a minute share one drain', async () => {
  const { platform, forwarder } = await besideForwarder(withObjects)
  for (let data = 0; data < 5; data++) await platform.publish([{ data }])
  await platform.advance(62_000)
  expect(platform.endpoints.arrivals.map(({ sender }) => sender)).toEqual(Array(5).fill(forwarder.name))
  expect(platform.processes.filter(({ name }) => name.startsWith('queue'))).toHaveLength(1)
})
