import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { defineApp, type Job, type JobOptions } from '../../../src/app/entries/node-app.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { installed, installsOf, removed, startEventApp, ways } from './support/event-app.ts'

const start = usePlatform()
const input = z.object({ n: z.number(), org: z.string() })

describe.each(ways)('in %s', (_name, way) => {
  it('J6, J7: a job with on and input is called too, and an event of cancelOn without a key is logged once', async () => {
    const ran: number[] = []
    const app = await startEventApp(start, way, (app) => {
      const installs = installsOf(app)
      const on = installs.on('installed')
      const cancelOn = installs.on('removed')
      const sync = app.job(
        'sync',
        { on, input, cancelOn, runOptions: ({ data }) => ({ key: data.org, dedupeKey: String(data.n) }) },
        ({ data }) => void ran.push(data.n),
      )
      app.job('caller', { on }, ({ data, step }) =>
        step.callMany(
          'sync',
          sync,
          [8, 9].map((n) => ({ ...data, n })),
          { key: ({ n, org }) => (n === 8 ? org : null) },
        ),
      )
      app.job('undefined', { cancelOn, cancelKey: () => undefined }, () => {})
      app.job('skipping', { cancelOn, cancelKey: () => false as const }, () => {})
    })
    const warnings = (): string[] =>
      app.platform.logs
        .filter(({ message }) => /cancelOn has no key/.test(message))
        .map(({ facts }) => facts as Record<string, string>)
        .map(({ job, type }) => `${job} ${type}`)
    await app.publish(installed(1))
    expect([ran.toSorted(), warnings()]).toEqual([[1, 8, 9], []])
    await app.publish(removed(2, 'acme', { key: 'acme' }))
    expect(warnings()).not.toContain('sync removed')
    await app.publish(removed(3), removed(4))
    expect(warnings().filter((one) => one === 'sync removed')).toHaveLength(1)
    expect(new Set(warnings())).toEqual(new Set(['undefined removed', 'sync removed']))
  })
})

it.each<[string, Pick<JobOptions, 'runOptions' | 'keyConcurrency' | 'keyRateLimit'>, object, string[]]>([
  ['a limit for each key', { runOptions: () => true, keyConcurrency: 2 }, {}, ['key']],
  ['a rate for each key', { runOptions: () => true, keyConcurrency: Infinity, keyRateLimit: 1 }, {}, ['key']],
  ['a dedupe key', { runOptions: () => ({ key: 'a', dedupeKey: 'b' }) }, { key: 'a' }, ['dedupeKey']],
  [
    'nothing if it has keys',
    { runOptions: () => ({ key: 'a', dedupeKey: 'b' }) },
    { key: null, dedupeKey: 'b' },
    [],
  ],
  ['nothing by a filter', { runOptions: ({ data }) => data === 1 && { priority: 1 } }, {}, []],
  ['nothing if it has the only key', { runOptions: () => ({ key: 'a' }) }, { key: 'a' }, []],
  [
    'the key of a helper',
    { runOptions: ({ data }) => Object.fromEntries([['key', `${data}`]]) },
    {},
    ['key'],
  ],
  ['what needs the event', { runOptions: ({ event }) => ({ key: event.type }) }, { key: 'a' }, ['dedupeKey']],
  ['what comes later', { runOptions: () => Promise.reject(new Error('down')) }, {}, ['key']],
  ['nothing if it says so', { runOptions: async () => ({ key: 'a' }) }, { key: null, dedupeKey: null }, []],
  [
    'nothing if the key limits nothing',
    { runOptions: () => ({ key: 'a' }), keyConcurrency: Infinity },
    {},
    [],
  ],
  ["the limit of the event's key", { keyConcurrency: 2 }, {}, ['key']],
  ['nothing without options', {}, {}, []],
])('J6: a run that is sent is refused for %s', async (_what, options, run, expected) => {
  const lost = (call: Promise<unknown>): Promise<unknown[]> =>
    call.then(
      () => [],
      ({ details }) => [details.field],
    )
  const { db } = (await start({ queue: {} })).store
  const app = defineApp({ db })
  const job: Job = app.job('sync', { ...options, on: installsOf(app).on(), input: z.unknown() }, () => {})
  const { key } = run as { key?: string }
  const results = [
    await lost(job.send(1, run)),
    await lost(job.sendMany([{ data: 2, ...run }])),
    await lost(job.schedule('daily', { cron: '0 0 * * *', data: 3, key })),
  ]
  await app.close()
  expect(results).toEqual([expected, expected, expected.filter((field) => field === 'key')])
})
