import { readFileSync } from 'node:fs'
import { expect, it, vi } from 'vitest'
import { z } from 'zod'
import { pages } from '../../scripts/reference/pages.ts'
import type { App, Job } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import type { Log } from '../../src/base/ports/ports.ts'
import { createSystemPorts, silentLog } from '../../src/base/ports/system-ports.ts'
import { createMillrace } from '../../src/millrace.ts'
import { useApps } from './support/apps.ts'

const apps = useApps()
const odd = { odd: 1 } as never
const withOdd = (known: object): never => ({ ...known, odd: 1 }) as never
const rate = withOdd({ starts: 1, perMs: 1000 })
const message = { data: 1, backoff: odd }
const webhook = { stream: 'orders', url: 'http://127.0.0.1:1/' }
const declare = (app: App, options: object = {}): Job => app.job('nested', options, () => {})

/** Each option that has fields, and the calls that take it. */
const cases: Record<string, ((app: App, log: Log) => unknown)[]> = {
  backoff: [
    (app) => declare(app, { backoff: odd }),
    (app) => app.consumer('nested', { on: app.alerts.on(), backoff: odd }, () => {}),
    (app) => declare(app).send(1, { backoff: odd }),
    (app) => declare(app).sendMany([{ data: 1 }, message]),
    ({ store }) => store.queue('plain').send(message),
    ({ store }) => store.queue('plain').sendMany([{ data: 1 }, message]),
    ({ store }) => store.topic('plain').publish([message]),
    async (app) => {
      const child = declare(app)
      await app.job('parent', {}, ({ step }) => step.call('child', child, 1, { backoff: odd })).send()
      await runtimeOf(app).drainAll(30_000)
    },
  ],
  on: [(app) => declare(app, { on: [withOdd({ stream: 'orders' })] })],
  cancelOn: [(app) => declare(app, { cancelOn: withOdd({ stream: 'orders' }) })],
  rateLimit: [(app) => declare(app, { rateLimit: rate }), (app) => app.limit('api', { rateLimit: rate })],
  keyRateLimit: [(app) => declare(app, { keyRateLimit: rate })],
  startLimit: [({ store }) => store.queue('plain').configure({ startLimit: rate })],
  keyStartLimit: [({ store }) => store.queue('plain').configure({ keyStartLimit: rate })],
  limit: [(app) => declare(app, { limit: withOdd(app.limit('api', { concurrency: 1 })) })],
  target: [
    ({ store }) => store.queue('plain').configure({ target: withOdd({ url: webhook.url }) }),
    ({ store }) =>
      store.schedules.put('s', { cron: '@yearly', data: 1, target: withOdd({ kind: 'queue', name: 'q' }) }),
  ],
  retention: [(app) => app.stream('orders', { retention: odd })],
  events: [(app) => app.stream('orders', { events: { a: withOdd({ schema: z.null() }) } })],
  hmac: [(app) => app.source('in', { provider: 'hmac', secret: 's', hmac: withOdd({ header: 'x' }) })],
  auth: [
    ({ store }) =>
      store.webhooks.create({ ...webhook, auth: withOdd({ type: 'basic', username: 'u', password: 'p' }) }),
  ],
  filter: [({ store }) => store.webhooks.create({ ...webhook, filter: odd })],
  theme: [(app) => app.portalLink('acme', { stream: 'orders', theme: odd })],
  formats: [
    (app) => app.portalLink('acme', { stream: 'orders', formats: [withOdd({ name: 'a', label: 'A' })] }),
  ],
  webhooks: [odd, { targets: odd }].map(
    (webhooks) => (app, log) => createMillrace({ db: app.store.db, ports: createSystemPorts(log), webhooks }),
  ),
}

it.each(Object.entries(cases))('an unknown field in %s is refused, or logged', async (_, calls) => {
  for (const call of calls) {
    const said: unknown[] = []
    const log = { ...silentLog, warn: (_facts: object, text: string) => void said.push(text) }
    try {
      await call(apps.create({ log }), log)
    } catch (error) {
      said.push(String(error))
    }
    expect(
      said.filter((text) => /\bodd\b/.test(String(text))),
      String(call),
    ).toHaveLength(1)
  }
})

it('has a case for each option that has fields in the reference', () => {
  const text = pages
    .map(({ file }) => readFileSync(new URL(`../../docs/reference/${file}`, import.meta.url), 'utf8'))
    .join('\n')
  const rows = text.matchAll(/^\| `(\w+)(?:(?:\[\]|\.\*)?\.\w|`.* has the same fields as )/gm)
  const names = new Set(Array.from(rows, ([, name]) => name!))
  // a stream's handle, which has more members
  names.delete('stream')
  expect(names).toContain('backoff')
  expect([...names].filter((name) => !(name in cases))).toEqual([])
})

it("warns once of another product's backoff, names the fields, and still sends", async () => {
  const warn = vi.fn<Log['warn']>()
  const backoff = { type: 'fixed', delay: 600_000 } as never
  const job = apps.create({ name: 'moved', log: { ...silentLog, warn } }).job('moved', { backoff }, () => {})
  for (const given of [undefined, { baseMs: 1 }, 5000, 5000]) await job.send(1, { backoff: given as never })
  expect(warn.mock.calls.map(([, text]) => text)).toEqual([
    'The job "moved" ignores the unknown option "backoff.type": use baseMs, factor, maxMs',
    'The job "moved" ignores the unknown option "backoff.delay": use baseMs, factor, maxMs',
    'A run of the job "moved" ignores the option "backoff": it takes { baseMs, factor, maxMs }',
  ])
})
