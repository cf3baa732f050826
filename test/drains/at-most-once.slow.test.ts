// Where a job with `atMostOnce` starts if the time after a response is short, in driven time.
import { expect, it } from 'vitest'
import type { JobOptions, JobRun } from '../../src/app/entries/node-app.ts'
import { signalRun } from '../../src/work/steps/control-runs.ts'
import type { PlatformOptions } from '../edge/support/driven-platform.ts'
import { usePlatform } from '../edge/support/use-platform.ts'
import { withCron } from '../edge/support/ways.ts'
import { startEventApp } from '../jobs/support/event-app.ts'

const start = usePlatform()
const longCron = { ...withCron, budgetMs: 290_000 }
const take = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

async function send(way: PlatformOptions, options: JobOptions, handler: (run: JobRun) => unknown) {
  const { platform, runs } = await startEventApp(start, way, (app) => {
    app.job('payout', { atMostOnce: true, ...options }, handler)
  })
  const { id } = await platform.store.queue('payout').send({ data: null, maxAttempts: 1 })
  const stateAfter = async (ms: number) => (await platform.advance(ms), (await runs('payout'))[0]!.state)
  return { platform, id, stateAfter }
}

it.each([{}, { timeoutMs: 28_000 }])(
  'J4 R23: with %j, a run waits for a cron that has more time',
  async (options) => {
    const { stateAfter } = await send(longCron, options, () => take(26_000))
    expect(await stateAfter(120_000)).toBe('succeeded')
  },
)

it('J4 R23: so does a step after a signal', async () => {
  const { platform, id, stateAfter } = await send(longCron, {}, async ({ step }) => {
    await step.waitFor('approved')
    await step.run('transfer', () => take(40_000))
  })
  await platform.advance(70_000)
  await signalRun(platform.store.db, 'payout', id, 'approved', 'true')
  // any write starts a short drain
  await platform.store.queue('payout').send({ data: null, delayMs: 3_600_000 })
  expect(await stateAfter(120_000)).toBe('succeeded')
})

it.each<[string, PlatformOptions, JobOptions]>([
  ['its timeout fits', longCron, { timeoutMs: 10_000 }],
  ['the cron has hardly more time', { ...withCron, budgetMs: 26_000 }, {}],
])('J4: a run starts after the response if %s', async (_, way, options) => {
  const { stateAfter } = await send(way, options, () => take(1_000))
  expect(await stateAfter(5_000)).toBe('succeeded')
})
