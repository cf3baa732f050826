import { expect } from 'vitest'
import { giveUp } from '../../../src/app/entries/node-app.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { rowsWith } from '../../support/rows-with.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { installed, installsOf, startEventApp, ways } from './support/event-app.ts'

const start = usePlatform()

async function eraseFirst({ store, time }: DrivenPlatform): Promise<void> {
  const installs = store.stream('installs')
  const { events } = await installs.read()
  expect(await rowsWith(store.db, ['hunter2'])).not.toEqual([])
  expect(await time.finish(installs.erase([events[0]!.offset]))).toEqual({ done: true, events: 1 })
  expect(await rowsWith(store.db, ['hunter2'])).toEqual([])
}

describeInTurns(ways, 'in %s', ([, way], it) => {
  it('O3 R21: erasing an event ends its runs that are under way, calls no hook, and frees their key', async () => {
    const ended: unknown[] = []
    let finish = (): void => {}
    const finishing = new Promise<void>((resolve) => (finish = resolve))
    const { platform, publish } = await startEventApp(start, way, (app) => {
      const onEnd = ({ data }: { data: unknown }): void => void ended.push(data)
      const child = app.job('child', { onEnd }, async ({ data, step }) => {
        if (data === 'hunter2') await step.run('slow', () => finishing.then(() => data))
      })
      app.job(
        'sync',
        { on: installsOf(app).on('installed'), onEnd: () => void ended.push('parent') },
        async ({ data, step, log }) => {
          log.info(data.org)
          await step.callMany('children', child, [data.org, data.org])
        },
      )
    })
    await publish(installed(1, 'hunter2', { key: 'k' }), installed(2, 'harmless', { key: 'k' }))
    await eraseFirst(platform)
    finish()
    await platform.advance(10_000)
    expect(ended.toSorted()).toEqual(['harmless', 'harmless', 'parent'])
    expect(await rowsWith(platform.store.db, ['hunter2'])).toEqual([])
  })

  it.each([
    ['an earlier event of a debounce keeps its run', 0, [2, 3]],
    ['the newest event of a debounce deletes its run, and the next event starts another', 1, [3]],
  ])('O3: erasing %s', async (_, at, expected) => {
    const ran: number[] = []
    const { platform, publish } = await startEventApp(start, way, (app) => {
      const runOptions = () => ({ dedupeKey: 'acme', dedupeMode: 'debounce', delayMs: 20_000 }) as const
      app.job(
        'sync',
        { on: installsOf(app).on('installed'), runOptions },
        ({ data }) => void ran.push(data.n),
      )
    })
    for (const n of [1, 2]) await publish(installed(n))
    const installs = platform.store.stream('installs')
    const { events } = await installs.read()
    await platform.time.finish(installs.erase([events[at]!.offset]))
    await platform.advance(30_000)
    await publish(installed(3))
    await platform.advance(30_000)
    expect(ran).toEqual(expected)
  })

  it.each(['', 'sync', 'sync child'])(
    'O3: erases called runs, hooks and alerts, if these jobs have no runs left: %j',
    async (expired) => {
      const { platform, publish } = await startEventApp(start, way, (app) => {
        const hooks = { onFailure: ({ data }: { data: unknown }) => data, onEnd() {} }
        const child = app.job('child', hooks, ({ data }) => Promise.reject(giveUp(`no ${String(data)}`)))
        app.job('sync', { on: installsOf(app).on('installed'), ...hooks }, ({ data, step }) =>
          step.call('child', child, data.org),
        )
        app.job('page', { on: app.alerts.on('job.failed') }, ({ data }) => data)
      })
      await publish(installed(1, 'hunter2'))
      await platform.advance(10_000)
      const alerts = `select from millrace.events where type = 'job.failed' and data::text like '%hunter2%'`
      expect(await platform.sql(alerts)).toHaveLength(2)
      for (const job of expired.split(' '))
        await platform.sql(
          'select millrace.remove_runs(array(select r.id from millrace.runs r join millrace.queues q on q.id = r.queue_id where q.name = $1))',
          [job],
        )
      await eraseFirst(platform)
      expect(await platform.sql('table millrace.run_events')).toEqual([])
    },
  )
})
