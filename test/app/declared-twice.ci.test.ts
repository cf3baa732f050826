import { runInThisContext } from 'node:vm'
import { integer, pgTable } from 'drizzle-orm/pg-core'
import { transformSync } from 'esbuild'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import type { App } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import type { Log } from '../../src/base/ports/ports.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { appWith, useApps } from './support/apps.ts'

const apps = useApps()
const production = { NODE_ENV: 'production' }
const unset = { NODE_ENV: undefined, npm_lifecycle_event: 'start' }

function open(env: object): { app: App; warned: () => object[] } {
  const warn = vi.fn<Log['warn']>()
  return {
    app: apps.create({ log: { ...silentLog, warn } }, env),
    warned: () => warn.mock.calls.map(([facts]) => facts),
  }
}

async function declareEach(app: App, ...handlers: (() => unknown)[]): Promise<void> {
  for (const handler of handlers) await Promise.resolve(app.job('twice', { onEnd() {} }, handler))
}

/** Loads a bundle that exports functions, which each declare something. */
function bundle(filename: string, ...declarations: string[]): ((app: App) => Promise<unknown>)[] {
  return runInThisContext(`[${declarations.map((code) => `async (app) => { ${code} }`).join()}]`, {
    filename,
  })
}

describe.each([production, unset])('with %o', (env) => {
  it('refuses a second handler, and keeps running the first', async () => {
    const { app } = open(env)
    const name = `kept-${env.NODE_ENV}`
    const job = app.job(name, {}, () => 'mail')
    await Promise.resolve()
    expect(() => app.job(name, {}, () => 'invoice')).toThrow(`already has a job "${name}"`)
    const { id } = await job.send()
    await runtimeOf(app).drainAll(30_000)
    expect(await job.get(id)).toMatchObject({ result: 'mail' })
  })

  it.each<[string, (app: App, user: string) => unknown]>([
    ['job "export"', (app, user) => void app.job('export', {}, () => user)],
    ['job "hooked"', (app, user) => void app.job('hooked', { onEnd: () => user }, () => {})],
    ['job "nightly"', (app, user) => void app.job('nightly', { cron: '0 3 * * *' }, () => user)],
    ['consumer "copy"', (app, user) => void app.consumer('copy', { on: app.stream('s').on() }, () => user)],
    ['stream "s"', (app, user) => void app.stream('s', { formats: { own: () => ({ body: user }) } })],
    ['source "pay"', (app, user) => void app.source('pay', { provider: 'stripe', secret: user })],
  ])(
    'refuses the %s if it is declared for each request, and says what to write',
    async (subject, declare) => {
      const { app } = open(env)
      await Promise.resolve(declare(app, 'ann'))
      expect(() => declare(app, 'bob')).toThrow(
        `already has a ${subject}. Declare it once, at the top of a module`,
      )
    },
  )
})

it('in a serverless function, refuses a whole app that is defined for each request', () => {
  const handle = (user: string, name?: string): unknown =>
    apps.create({ name }, production).job('own-export', {}, () => user)
  // a process only runs the code of the app that it has started
  for (const user of ['ann', 'bob']) handle(user)
  vi.stubEnv('VERCEL', '1').stubEnv('VERCEL_REGION', 'iad1')
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(() => handle('cy')).toThrow('Call defineApp once')
  for (const name of ['shop', 'blog']) handle('cy', name)
})

describe('two bundles of one handler', () => {
  const readable = `app.job('bundled', { onEnd() {} }, async function handle() { return 'sent' })`
  const minified = `app.job("bundled",{onEnd(){}},async()=>"sent")`

  it('work, and the first keeps running', async () => {
    const { app, warned } = open(production)
    const { declared } = runtimeOf(app)
    await bundle('instrumentation.js', readable)[0]!(app)
    const before = [declared.revision, ...declared.jobs.all()]
    const [route] = bundle('route.js', minified)
    await route!(app)
    expect([declared.revision, ...declared.jobs.all()]).toEqual(before)
    expect(warned()).toEqual([{ job: 'bundled' }])
    await expect(route!(app)).rejects.toThrow('already has a job "bundled"')
  })

  it('may share a file in Next.js', async () => {
    vi.stubEnv('NEXT_RUNTIME', 'nodejs')
    onTestFinished(() => void vi.unstubAllEnvs())
    const { app } = open(production)
    const [page, action] = bundle('page.js', minified, minified)
    await page!(app)
    await action!(app)
    await expect(action!(app)).rejects.toThrow('already has a job "bundled"')
  })

  it('are two jobs if their options differ', async () => {
    const { app } = open(production)
    await bundle('mail.js', readable)[0]!(app)
    const [other] = bundle('invoices.js', `app.job('bundled', { concurrency: 1 }, () => {})`)
    await expect(other!(app)).rejects.toThrow('rename one')
  })

  async function declareInFiles(app: App, handlers: string[]): Promise<void> {
    for (const [at, handler] of handlers.entries())
      await bundle(`file-${at}.js`, `app.job('bundled', {}, ${handler})`)[0]!(app)
  }

  it.each([
    ['({ data }) => sendMail(data)', '({ data }) => sendInvoice(data)'],
    ['({data:e})=>this.mailer.send(e)', '({data:t})=>this.texts.send(t)'],
    ['({step:e})=>e.run("mail",t)', '({step:e})=>e.run("resize",n)'],
    ['() => 1', '() => 2'],
    ['() => send_mail()', '() => send_invoice()'],
    ['() => this.sms.send()', '() => this.mail.send()'],
    ['() => say("good morning")', '() => say("good night")'],
    ['({ sendMail() {} }).sendMail.bind({})', '({ resize() {} }).resize.bind({})'],
  ])('are two jobs if they are %s and %s', async (...handlers) => {
    await expect(declareInFiles(open(production).app, handlers)).rejects.toThrow('rename one')
  })

  it.each([
    ['({ data }) => mail(data, SUBJECT)', '({data:e})=>t(e,"welcome")'],
    ['({ data }) => mail(data, SUBJECT)', '({ data }) => mail(data, "welcome")'],
    ['({data:e})=>(0,t.toCents)(e)', '({data:e})=>Math.round(100*e)'],
    ['() => mail_send()', '() => (0, mail_1.send)()'],
    ['() => (0, _mail.send)()', '() => { cov_1x2().f[0]++; return send() }'],
    [
      'async () => { /* checked */ await send() }',
      '() => __async(this, null, function* () { yield send() })',
    ],
  ])('may be %s and %s', async (...handlers) => {
    const { app, warned } = open(production)
    await declareInFiles(app, handlers)
    expect(warned()).toEqual([{ job: 'bundled' }])
  })

  it('may be minified differently', async () => {
    const source = `async function handle({ data, step }) {
    const account = await step.run('load', () => loadAccount(data.id, 60 * 1000))
    if (typeof account === 'undefined') return false
    else return { ...(await import('./CHUNK.js')), isSent: true, greeting: 'Dear ' + account.name }
  }`
    const handlers = [{}, { minify: true }, { minifyIdentifiers: true }].map((options, index) => {
      const own = `(function (loadAccount) { return ${source.replace('CHUNK', `chunk${'abc'[index]}`)} })`
      const { code } = transformSync(`globalThis.x = ${own}`, options)
      return `(${code.replace(/^globalThis.x ?=|;\s*$/g, '')})()`
    })
    expect(new Set(handlers).size).toBe(3)
    const { app, warned } = open(production)
    await declareInFiles(app, handlers)
    expect(warned()).toEqual([{ job: 'bundled' }])
  })

  it.each([
    [`source('pay', { provider: 'stripe', secret: 's' })`, 'stripe', 'github'],
    [`stream('s', { formats: { slack: () => ({}) } })`, 'slack', 'teams'],
    [`stream('s', { formats: { own: () => ({ body: 'orders' }) } })`, 'orders', 'invoices'],
  ])('may repeat %s, but not with %s as %s', async (code, word, other) => {
    const { app } = open(production)
    for (const file of ['instrumentation.js', 'route.js']) await bundle(file, `app.${code}`)[0]!(app)
    const [changed] = bundle('other.js', `app.${code.replace(word, other)}`)
    await expect(changed!(app)).rejects.toThrow('rename one')
  })

  it('leave stack traces as they were', () => {
    const { prepareStackTrace, stackTraceLimit } = Error
    open(production).app.job('traced', {}, () => {})
    expect([Error.prepareStackTrace, Error.stackTraceLimit]).toEqual([prepareStackTrace, stackTraceLimit])
  })
})

it.each([
  { NODE_ENV: 'development' },
  { NODE_ENV: 'test' },
  { NODE_ENV: 'testing' },
  { NODE_ENV: 'local' },
  { ...unset, npm_lifecycle_event: 'start:dev' },
  { ...unset, NODE_TEST_CONTEXT: 'child-v8' },
])('with %o, a reload replaces a job and its hook', async (env) => {
  const { app, warned } = open(env)
  const [old, edited] = [() => 'old', () => 'edited']
  await declareEach(app, old, old, edited)
  expect(
    runtimeOf(app)
      .declared.jobs.all()
      .map(({ run }) => run),
  ).toEqual([edited, edited])
  expect(warned()).toEqual([])
})

it("replaces a job while the app's env can't be read yet", async () => {
  const env = vi.fn<() => object>().mockImplementation(() => {
    throw new Error('outside of a request')
  })
  const app = apps.create({ env })
  const [old, edited] = [() => 'old', () => 'edited']
  await declareEach(app, old, edited).finally(() => env.mockReturnValue({}))
  expect(runtimeOf(app).declared.jobs.get('twice')?.run).toBe(edited)
})

it('warns of a stream without formats and of a limit that are declared again', async () => {
  const { app, warned } = open(production)
  for (let round = 0; round < 3; round++) {
    app.stream('orders', {})
    await Promise.resolve(app.limit('api', { concurrency: 1 }))
  }
  expect(warned()).toEqual([{ stream: 'orders' }, { limit: 'api' }])
})

describe('in production, a second declaration', () => {
  const year = { retention: { ageMs: 365 * 86_400_000, count: null } }
  const events = { placed: z.object({}) }
  const table = (app: App): unknown => app.table(pgTable('orders', { id: integer() }), { columns: ['id'] })
  const stream = (options: object) => (app: App) => app.stream('orders', options)
  const limit = (concurrency: number) => (app: App) => app.limit('api', { concurrency })

  it.each<[string, (app: App) => unknown, (app: App) => unknown]>([
    ['a shorter retention', stream(year), stream({ retention: { ageMs: 86_400_000 } })],
    ['other event types', stream({ events }), stream({ events: { paid: z.object({}) } })],
    ['types in place of a retention', stream(year), stream({ events })],
    ["a retention in place of a table's columns", table, stream(year)],
    ['a higher limit', limit(1), limit(50)],
  ])('is refused with %s, but not in development', async (_what, first, second) => {
    const [live, local] = [open(production).app, open({ NODE_ENV: 'development' }).app]
    await Promise.all([first(live), first(local)])
    expect(() => second(live)).toThrow('with other options. Declare it once')
    expect(() => second(local)).not.toThrow()
  })

  it('can repeat the first, add to it or leave parts out, and the stream loses nothing', async () => {
    const { app } = open(production)
    const reordered = { retention: { count: null, ageMs: year.retention.ageMs } }
    for (const options of [{}, year, reordered, { ...year, events }, { events }, {}])
      await Promise.resolve(stream(options)(app))
    expect(runtimeOf(app).declared.streams.get('orders')).toMatchObject({ ...year, types: ['placed'] })
  })
})

it('warns if a second app of the process takes over a job', async () => {
  const both = [open(production), open(production)]
  vi.stubEnv('NODE_ENV', 'production')
  try {
    for (const { app } of both) {
      app.job('shared', {}, () => {})
      await app.start()
    }
  } finally {
    vi.unstubAllEnvs()
  }
  expect(both[1]!.warned()).toContainEqual({ stoppedJobs: [], replacedJobs: ['shared'] })
})

it('never lets a job and the onEnd of another replace each other', async () => {
  const warn = vi.fn<Log['warn']>()
  const app = appWith({ NODE_ENV: 'development' }, { log: { ...silentLog, warn } })
  app.job('a', { onEnd() {} }, () => {})
  await Promise.resolve(app.job('b.onEnd', {}, () => {}))
  expect(() => app.job('a.onEnd', {}, () => {})).toThrow('runs the onEnd of "a"')
  expect(() => app.job('b', { onEnd() {} }, () => {})).toThrow('already has a job "b.onEnd"')
  expect(runtimeOf(app).declared.jobs.get('b')).toBeUndefined()
  expect(warn.mock.calls).toEqual([[{ job: 'b.onEnd' }, expect.stringContaining('Rename it')]])
})
