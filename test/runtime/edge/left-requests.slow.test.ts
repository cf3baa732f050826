import { expect, it } from 'vitest'
import type { PlatformOptions } from './support/driven-platform.ts'
import { usePlatform } from './support/use-platform.ts'
import { withObjects } from './support/ways.ts'

const start = usePlatform()
const proxy = { MILLRACE_EGRESS_PROXY: 'http://proxy.example:3128' }
const doorbell = {
  MILLRACE_DOORBELL_URL: 'https://forwarder.example',
  MILLRACE_DOORBELL_SECRET: '5c0e8b1f7a3d9462be07c4f1a8',
}

async function withProxy(options: PlatformOptions = {}) {
  const platform = await start({ ...withObjects, ...options, env: { ...proxy, ...options.env } })
  const rings: string[] = []
  platform.fetch = async ({ url }) => (rings.push(url), Response.json({}, { status: 202 }))
  await platform.cron()
  await platform.webhook('customer')
  await platform.advance(120_000)
  const warnings = () => platform.logs.filter((line) => JSON.stringify(line).includes('Deliveries wait'))
  return { platform, rings, warnings }
}

it('N6, W6: drains that may not send say so, and rest while the work waits', async () => {
  const { platform, warnings } = await withProxy()
  await (await platform.target('pushed')).send({ data: 1 })
  await platform.publish([{ data: 2 }])
  await platform.advance(5_000)
  const before = platform.statements.length
  await platform.advance(3_600_000)
  expect(platform.statements.slice(before)).toEqual([])
  expect(platform.endpoints.arrivals).toEqual([])
  expect(JSON.stringify(warnings())).toContain('MILLRACE_EGRESS_PROXY')
})

it('N6, W6: they wake the forwarder for what a job publishes, and only then', async () => {
  const { platform, rings, warnings } = await withProxy({
    env: doorbell,
    app(app) {
      const orders = app.stream('orders')
      app.job('ship', {}, async ({ step }) => {
        await step.sleep('pack', 600_000)
        await step.run('tell', () => orders.publish({ type: 'shipped', data: 1 }))
      })
    },
  })
  await platform.store.queue('ship').send({ data: null })
  await platform.advance(590_000)
  rings.length = 0
  await platform.advance(20_000)
  expect(rings).toContain('https://forwarder.example/doorbell')
  const before = [rings.length, platform.statements.length]
  await platform.advance(3_600_000)
  expect([rings.length, platform.statements.length]).toEqual(before)
  expect([platform.endpoints.arrivals, warnings()]).toEqual([[], []])
})

it('N6, W6: they ring again until the doorbell answers', async () => {
  const { platform, rings } = await withProxy({ env: doorbell })
  const answering = platform.fetch
  platform.fetch = async () => Response.json({}, { status: 503 })
  await platform.publish([{ data: 1 }])
  await platform.advance(300_000)
  rings.length = 0
  platform.fetch = answering
  await platform.advance(61_000)
  expect(rings).toEqual(['https://forwarder.example/doorbell'])
  const before = platform.statements.length
  await platform.advance(3_600_000)
  expect([rings.length, platform.statements.length]).toEqual([1, before])
})

it("N6: they set no timer for a forwarder's retries", async () => {
  const { platform } = await withProxy()
  await platform.sql(`update millrace.webhooks set due_at = now() + interval '1 hour'`)
  expect(await platform.cron()).toMatchObject({ cut: false, nextDueInMs: null })
})
