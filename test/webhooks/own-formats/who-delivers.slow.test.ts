import { describe, expect, it } from 'vitest'
import { findWork } from '../../../src/runtime/drains/find-work.ts'
import { claimWebhooks } from '../../../src/webhooks/engine/claim/claim.ts'
import type { Declare } from '../../runtime/edge/support/driven-app.ts'
import {
  publicUrl,
  type DrivenPlatform,
  type PlatformOptions,
} from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import {
  publishQuietly,
  received,
  runWorker,
  statementsIn,
  webhookIn,
  withFormats,
} from './support/deploys.ts'
import { keyIds } from '../../support/encryption.ts'

const start = usePlatform()
const hourMs = 3_600_000
const app = withFormats('legacy')
const env = { MILLRACE_PUBLIC_URL: publicUrl }

/** One webhook for all customers and one of a tenant, each with a built-in twin. */
async function addWebhooks(platform: DrivenPlatform): Promise<void> {
  await webhookIn(platform, 'legacy', 'all')
  await webhookIn(platform, 'legacy', 'acme', 'acme')
  await platform.webhook('plain-all')
  await platform.webhook('plain-acme', { tenant: 'acme' })
}

function requestsTo(platform: DrivenPlatform): number {
  return platform.processes.filter(({ name }) => name.startsWith('request')).length
}

describe.each<[string, PlatformOptions]>([
  ['a started app', { app, forwarders: 1 }],
  ['a serverless app without a queue or a cron', { app, env }],
])('a forwarder beside %s', (_, options) => {
  it('W11: leaves events, retries, redrives and resumes to the app, and then rests', async () => {
    const platform = await start(options)
    const { webhooks } = platform.quietStore
    const forwarder = platform.serve()
    if (options.forwarders === undefined) await platform.cron()
    await platform.advance(1_000)
    await addWebhooks(platform)
    const { id } = await platform.webhook('flaky', {
      format: 'legacy',
      scheduleMs: [0, 20_000],
      maxAttempts: 2,
    })
    platform.endpoints.answer = ({ to }, attempt) => ({ status: to === 'flaky' && attempt <= 2 ? 500 : 200 })
    await publishQuietly(platform, 1, 'acme')
    await platform.untilArrived(5, 2_000)
    await platform.untilArrived(6, 22_000)
    await platform.advance(65_000)
    expect(await webhooks.redrive(id)).toBe(1)
    await platform.untilArrived(7, 2_000)

    await platform.time.finish(webhooks.pause(id))
    await publishQuietly(platform, 2)
    await platform.advance(65_000)
    platform.endpoints.answer = () => ({})
    await webhooks.resume(id)
    await platform.untilArrived(10, 2_000)

    expect(['all', 'acme', 'flaky'].map((name) => received(platform, name))).toEqual([
      ['legacy 1', 'legacy 2'],
      ['legacy 1'],
      ['legacy 1', 'legacy 1', 'legacy 1', 'legacy 2'],
    ])
    const ofForwarder = platform.endpoints.arrivals.filter(({ sender }) => sender === forwarder.name)
    expect(ofForwarder.filter(({ to }) => !to.startsWith('plain'))).toEqual([])
    await platform.advance(130_000)
    expect(await statementsIn(platform, hourMs / 2)).toBe(0)
  })

  it('W11: has the app take over from a worker that died', async () => {
    const platform = await start(options)
    platform.serve()
    if (options.forwarders === undefined) await platform.cron()
    await platform.advance(1_000)
    await webhookIn(platform, 'legacy', 'acme', 'acme')
    platform.endpoints.answer = (_arrival, attempt) => ({ afterMs: attempt === 1 ? Infinity : 1 })
    await publishQuietly(platform, 1, 'acme')
    await platform.untilArrived(1, 2_000)
    platform.senderOf(0).kill()
    await platform.untilArrived(2, 33_000)
    await platform.advance(65_000)
    expect(await platform.sql('select from millrace.webhook_leases')).toEqual([])
  })
})

it('W11: a forwarder wakes a started app that sleeps', async () => {
  const settings: Record<string, string> = { MILLRACE_SLEEP: '1', ...env }
  const platform = await start({ app, forwarders: 1, deployments: [settings] })
  await platform.advance(1_000)
  delete settings.MILLRACE_SLEEP
  platform.serve()
  await webhookIn(platform, 'legacy', 'acme', 'acme')
  await platform.advance(200_000)
  await publishQuietly(platform, 1, 'acme')
  await platform.untilArrived(1, 2_000)
  await platform.advance(200_000)
  expect(await statementsIn(platform, hourMs / 2)).toBe(0)
})

it('W11: the shipped Worker wakes a serverless app', async () => {
  const platform = await start({ app, env })
  await platform.cron()
  await addWebhooks(platform)
  await publishQuietly(platform, 1, 'acme')
  await runWorker(platform)
  await platform.untilArrived(4, 2_000)
  expect([received(platform, 'acme'), requestsTo(platform)]).toEqual([['legacy 1'], 1])
})

it("W11: an app that rings a forwarder's doorbell still delivers in its formats", async () => {
  // the ring is accepted, and nothing comes of it
  const ringing = {
    MILLRACE_DOORBELL_URL: 'https://forwarder.example',
    MILLRACE_DOORBELL_SECRET: '9d41c7e0b36af258c1d7f04e5b',
  }
  const platform = await start({ app, env: ringing })
  platform.fetch = async () => Response.json({}, { status: 202 })
  await platform.cron()
  await webhookIn(platform, 'legacy', 'all')
  await platform.publish([{ data: 1 }])
  await platform.untilArrived(1, 2_000)
  expect(received(platform, 'all')).toEqual(['legacy 1'])
})

it('W11: an older deployment that gets the only wake passes it on', async () => {
  const older = withFormats()
  const loads: Declare[] = [older, app]
  const platform = await start({ app: (loaded) => (loads.shift() ?? app)(loaded), queue: {} })
  await platform.cron()
  await platform.cron()
  await webhookIn(platform, 'legacy', 'acme', 'acme')
  // the write's invocation, and that of its wake
  loads.push(older, older)
  await platform.publish([{ data: 1, tenant: 'acme' }])
  await platform.untilArrived(1, 4_000)
  expect([loads, received(platform, 'acme')]).toEqual([[], ['legacy 1']])
  await platform.advance(65_000)
  expect(await statementsIn(platform, hourMs)).toBe(0)
})

it("W11: two forwarders ring an app that doesn't answer less and less often, and at once for new work", async () => {
  const platform = await start({ app, env })
  await platform.cron()
  await webhookIn(platform, 'legacy', 'acme', 'acme')
  await webhookIn(platform, 'legacy', 'zeta', 'zeta')
  const { fetch } = platform
  let rings = 0
  platform.fetch = async () => {
    rings++
    return new Response(null, { status: 503 })
  }
  platform.serve()
  platform.serve()
  await publishQuietly(platform, 1, 'acme')
  await platform.advance(hourMs / 4)
  expect(rings).toBeGreaterThan(5)
  expect(rings).toBeLessThan(13)
  platform.fetch = fetch
  await publishQuietly(platform, 2, 'zeta')
  await platform.untilArrived(2, 2_000)
})

describe.each<[string, PlatformOptions]>([
  ['a started app', { forwarders: 1 }],
  ['drains', { queue: {} }],
])('if nobody has the format, with %s and a forwarder', (_, options) => {
  it('W11: nothing is leased or repeated, and the deploy that has it delivers everything', async () => {
    let declare = withFormats('other')
    const platform = await start({ ...options, app: (loaded) => declare(loaded), env })
    platform.serve()
    await platform.advance(1_000)
    await addWebhooks(platform)
    await platform.sql(
      `update millrace.webhooks set due_at = now() + interval '10 minutes' where url ~ '//all'`,
    )
    await platform.publish([1, 2].map((data) => ({ data, key: 'k', tenant: 'acme' })))
    await platform.advance(130_000)
    expect(await statementsIn(platform, hourMs / 2)).toBe(0)
    const rows = await platform.sql(
      `select lease_version::integer from millrace.webhooks where format = 'legacy'`,
    )
    expect([rows, platform.endpoints.arrivals.length]).toEqual([
      [{ lease_version: 0 }, { lease_version: 0 }],
      4,
    ])

    declare = app
    if (options.forwarders === undefined) await platform.cron()
    else platform.processes[0]!.kill()
    await platform.untilArrived(8, 5_000)
    for (const name of ['all', 'acme']) expect(received(platform, name)).toEqual(['legacy 1', 'legacy 2'])
  })
})

it('W11: claims without the format, and those for another stream, get none of these webhooks', async () => {
  const platform = await start({ app, env })
  const { db } = platform.quietStore
  await platform.cron()
  await webhookIn(platform, 'legacy', 'all')
  const id = await webhookIn(platform, 'legacy', 'acme', 'acme')
  await publishQuietly(platform, 1, 'acme')
  await platform.quietStore.stream('refunds').publish({ type: 'made', data: 0 })
  await platform.sql(`update millrace.webhooks set due_at = now() + interval '1 minute'`)
  const lease = { token: crypto.randomUUID(), leaseMs: 1_000, limit: 10, environment: null, keyIds }
  const drain = { drain: lease.token, maxDrains: 1, busy: false, cronTimeoutMs: null, timeoutMs: 60_000 }
  const reads = { streamIds: null, pageEvents: 1, pageBytes: 1_000, webhookIds: [], readyCount: 1 }
  const nothing = { webhooks: [], unreadable: [], more: false, held: false, nextDueInMs: null }
  for (const formatKeys of [[], ['format refunds legacy', 'format orders other']]) {
    const claim = await claimWebhooks(db, { ...lease, formatKeys, scope: { streams: 'all', webhooks: [id] } })
    expect(claim).toMatchObject({ ...nothing, elsewhere: [], busy: [] })
    expect(await findWork(db, { ...lease, ...drain, ...reads, formatKeys }, null)).toMatchObject({
      ...nothing,
      waiting: 0,
    })
    await platform.advance(61_000)
  }
})
