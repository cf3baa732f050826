import { expect } from 'vitest'
import { giveUp, retryAfter } from '../../../src/app/entries/node-app.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { installed, installsOf, removed, startEventApp, ways, type EventApp } from './support/event-app.ts'

const start = usePlatform()
const hourMs = 3_600_000

async function statesOf({ runs }: EventApp, job?: string): Promise<(string | null)[]> {
  return (await runs(job)).map(({ state }) => state)
}

async function send({ platform }: EventApp, n: number, options: object = {}): Promise<number> {
  const { id } = await platform.store.queue('sync').send({ data: { n }, ...options })
  await platform.advance(2_000)
  return id
}

describeInTurns(ways, 'in %s', ([, way], it) => {
  it.each(['retry', 'sleep', 'callMany'])(
    'a run that was replaced while it ran gives up its key, instead of waiting in a %s',
    async (wait) => {
      const replacing = { key: 'a', dedupeKey: 'a', dedupeMode: 'replace' } as const
      const app = await startEventApp(start, way, (app) => {
        const page = app.job('page', {}, ({ step }) => step.waitFor('never'))
        const sync = app.job('sync', {}, async ({ data, step }) => {
          if (data.n === 2) return
          await sync.send({ n: 2 }, replacing)
          if (wait === 'retry') throw retryAfter(hourMs, 'busy')
          await (wait === 'sleep' ? step.sleep('rest', hourMs) : step.callMany('pages', page, [data, data]))
        })
      })
      await send(app, 1, replacing)
      await app.platform.advance(5_000)
      expect(await statesOf(app)).toEqual(['cancelled', 'succeeded'])
      expect(await statesOf(app, 'page')).toEqual(wait === 'callMany' ? ['cancelled', 'cancelled'] : [])
    },
  )

  it.each([
    ['untilDone', 'succeeded', 'first'],
    ['unlessFailed', 'failed', 'first'],
    ['unlessFailed', 'succeeded', 'second'],
    ['untilDone', null, 'second'],
  ])(
    'with %s, after a later run in the state %s, a retry leaves the dedupe key to the %s',
    async (dedupeMode, state, owner) => {
      let isFixed = false
      const app = await startEventApp(start, way, (app) => {
        app.job('sync', {}, async ({ data, step }) => {
          if (data.n === 1 ? !isFixed : state === 'failed') throw giveUp('broken')
          if (data.n === 1 || state === null) await step.waitFor('never')
        })
      })
      const options = { dedupeKey: 'a', dedupeMode }
      const [first, second] = [await send(app, 1, options), await send(app, 2, options)]
      expect(await statesOf(app)).toEqual(['failed', state])
      isFixed = true
      await app.platform.store.queue('sync').redrive({ ids: [first] })
      expect(await send(app, 3, options)).toBe(owner === 'first' ? first : second)
    },
  )

  it('J7: a cancelled event does not take the dedupe key from an earlier one', async () => {
    const app = await startEventApp(start, way, (app) => {
      const installs = installsOf(app)
      app.job(
        'sync',
        {
          on: installs.on('installed'),
          runOptions: ({ data }) => ({ key: data.org, dedupeKey: String(data.n) }),
          cancelOn: installs.on('removed'),
        },
        () => {},
      )
    })
    await app.publish(installed(1, 'a'), installed(1, 'b'), installed(2, 'b'), removed(9, 'b', { key: 'b' }))
    expect((await app.runs()).toSorted((a, b) => a.n - b.n)).toMatchObject([
      { n: 1, key: 'a', state: 'succeeded' },
      { n: 2, key: 'b', state: 'cancelled' },
    ])
  })
})
