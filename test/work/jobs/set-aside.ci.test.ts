import { expect, it } from 'vitest'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'

const start = usePlatform()

/** Publishes an event, and drops the constraint after `forMs`. */
async function refuse(way: PlatformOptions, table: string, check: string, forMs: number) {
  const runs: unknown[] = []
  const platform = await start({
    ...way,
    app: (app) => void app.job('mail', { on: app.stream('orders').on() }, () => void runs.push(1)),
  })
  await (way.queue ? platform.cron() : platform.advance(1_000))
  await platform.sql(`alter table millrace.${table} add constraint trouble check (${check})`)
  try {
    await platform.store.stream('orders').publish({ type: 'made', data: 1 })
    if (way.queue) await platform.cron()
    await platform.advance(forMs)
  } finally {
    await platform.sql(`alter table millrace.${table} drop constraint trouble`)
  }
  return { platform, runs }
}

it.each([
  ['a started app', { forwarders: 1 }],
  ['drains', { queue: {} }],
])('D6: a job whose run was refused is tried again without any later write, in %s', async (_, way) => {
  const { platform, runs } = await refuse(way, 'messages', `type <> 'made'`, 20_000)
  expect(runs).toEqual([])
  await platform.advance(25_000)
  expect(runs).toEqual([1])
})

it('D6: a run whose end is refused for a moment does not run again', async () => {
  const { platform, runs } = await refuse({ forwarders: 1 }, 'runs', 'ended_at is null', 2_000)
  await platform.advance(120_000)
  expect(runs).toEqual([1])
  expect(await platform.sql('select state from millrace.job_runs')).toEqual([{ state: 'succeeded' }])
})
