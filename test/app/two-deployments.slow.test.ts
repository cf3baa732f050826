// Old code is still running while a newer deployment writes what only it knows.
import { expect } from 'vitest'
import { z } from 'zod'
import {
  defineApp,
  type App,
  type EndedRun,
  type Job,
  type JobOptions,
} from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { slack } from '../../src/webhooks/chat/formats.ts'
import type { Declare } from '../runtime/edge/support/driven-app.ts'
import type { DrivenPlatform, PlatformOptions } from '../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../runtime/edge/support/use-platform.ts'
import { webhookIn } from '../webhooks/own-formats/support/deploys.ts'
import { describeInTurns } from '../support/taking-turns.ts'

const start = usePlatform()
const minuteMs = 60_000

/** A web process. It stores its declarations, and does no work. */
function webProcess({ quietStore: { db } }: DrivenPlatform, version: string): App {
  const app = defineApp({ db, log: silentLog })
  const env = { MILLRACE_DEPLOYMENT: version }
  runtimeOf(app).setHost(() => ({ env }))
  return app
}

/** `note` never has a message. */
function declareFormats(app: App, ...types: string[]): { publish(event: never): Promise<unknown> } {
  const texts = Object.fromEntries(types.map((type) => [type, () => type]))
  return app.stream('orders', {
    events: Object.fromEntries([...types, 'note'].map((type) => [type, z.number()])),
    formats: {
      slack: slack(texts),
      own: ({ event: { type } }) => types.includes(type) && { body: JSON.stringify({ text: type }) },
    },
  })
}

function textsAt({ endpoints }: DrivenPlatform, name: string): string[] {
  return endpoints.at(name).map(({ body }) => /made|paid|note/.exec(body)![0])
}

const ways: [string, PlatformOptions][] = [
  ['a started app', { forwarders: 1 }],
  ['drains', { queue: {} }],
]

describeInTurns(ways, 'in %s', ([, options], it) => {
  /** Runs the old code. `deploy` replaces it. */
  async function startWith(old: Declare) {
    let declare = old
    const env = { MILLRACE_DEPLOYMENT: 'old' }
    const platform = await start({ ...options, env, app: (app) => declare(app) })
    const wake = async (): Promise<unknown> => options.forwarders ?? platform.cron()
    await wake()
    await platform.advance(1_000)
    async function deploy(next: Declare): Promise<void> {
      declare = next
      env.MILLRACE_DEPLOYMENT = 'new'
      for (const process of platform.running) process.kill()
      await wake()
    }
    return { platform, wake, deploy }
  }

  /** In a started app, the old worker still has the lease of `shared` when the new type comes. */
  async function publishNewType(): ReturnType<typeof startWith> {
    const started = await startWith((app) => void declareFormats(app, 'made'))
    const { platform, wake } = started
    await webhookIn(platform, 'slack', 'shared')
    await webhookIn(platform, 'slack', 'tenant', 'acme')
    await webhookIn(platform, 'own', 'own', 'acme')
    const event = { data: 1, key: 'k', tenant: 'acme' }
    await platform.publish([event])
    await platform.untilArrived(3, 5_000)
    const orders = declareFormats(webProcess(platform, 'new'), 'made', 'paid')
    for (const type of ['paid', 'note', 'made']) await orders.publish({ ...event, type } as never)
    await wake()
    await platform.advance(20_000)
    expect(platform.endpoints.arrivals).toHaveLength(3)
    return started
  }

  function declareRender(app: App, onEnd?: JobOptions['onEnd']): Job {
    return app.job('render', { onEnd, onFailure: () => {} }, () => 'rendered')
  }

  it('J2 R21: a run that old code ends leaves its onEnd to the new deployment', async () => {
    const { platform, wake, deploy } = await startWith(declareRender)
    const ends: EndedRun[] = []
    const next = (app: App): Job => declareRender(app, ({ run }) => ends.push(run))
    const render = next(webProcess(platform, 'new'))
    const { id } = await render.send()
    await wake()
    await platform.advance(20_000)
    expect([(await render.get(id))?.state, ends]).toEqual(['succeeded', []])
    await deploy(next)
    await platform.advance(minuteMs)
    expect(ends).toEqual([{ id, state: 'succeeded', result: 'rendered', error: null }])
  })

  it('R21: once onEnd is removed, endings send nothing, and its runs that wait are kept', async () => {
    const { platform, deploy } = await startWith((app) =>
      declareRender(app, ({ step }) => step.sleep('rest', minuteMs)),
    )
    await platform.store.queue('render').send({ data: 1 })
    await platform.advance(2_000)
    await declareRender(webProcess(platform, 'new')).send(2)
    await deploy(declareRender)
    await platform.advance(2 * minuteMs)
    expect(await platform.sql(`select data ->> 'data' as data from millrace.messages`)).toEqual([
      { data: '1' },
    ])
  })

  it('W11 W12: a format leaves an event of a new type to the new deployment, in its order', async () => {
    const { platform, deploy } = await publishNewType()
    await deploy((app) => void declareFormats(app, 'made', 'paid'))
    await platform.advance(minuteMs)
    for (const name of ['shared', 'tenant', 'own'])
      expect(textsAt(platform, name)).toEqual(['made', 'paid', 'made'])
    expect(platform.logs.filter(({ message }) => message.includes('format has failed'))).toEqual([])
  })

  it('W11 W12: after a rollback, the old code skips that event and delivers the rest', async () => {
    const { platform, wake } = await publishNewType()
    for (let round = 0; round < 4; round++) await wake().then(() => platform.advance(9 * minuteMs))
    for (const name of ['shared', 'tenant', 'own']) expect(textsAt(platform, name)).toEqual(['made', 'made'])
    expect(await platform.sql('select from millrace.deliveries')).toEqual([])
  })

  /** Each job has one attempt, and gets something that only the new code can read. */
  function declareJobs(app: App, isNew: boolean, ran: string[]) {
    const data = isNew ? z.union([z.number(), z.string()]) : z.number()
    const orders = app.stream<Record<string, z.ZodType>>('orders', {
      events: { made: data, ...(isNew && { paid: data, voided: data }) },
    })
    const job = (name: string, more: object) =>
      app.job(name, { maxAttempts: 1, ...more }, () => void ran.push(name))
    job('type', { on: { stream: 'orders', types: ['p*'] } })
    job('schema', { on: orders.on('made') })
    job('options', { on: orders.on('made'), runOptions: () => true })
    job('input', { input: data })
    const sent = job('sent', { on: orders.on('made'), ...(isNew && { input: data }) })
    const cancelOn = { stream: 'orders', types: ['v*'] }
    const cancelled = job('cancelled', { cancelOn, cancelKey: () => 'k' })
    return { orders, sent, cancelled }
  }

  async function sendNewData(ran: string[]) {
    const started = await startWith((app) => void declareJobs(app, false, ran))
    const { platform, wake } = started
    const { orders, sent, cancelled } = declareJobs(webProcess(platform, 'new'), true, ran)
    await orders.publish({ type: 'paid', data: 1 })
    await platform.quietStore.stream('orders').publish({ type: 'made', data: 'text' })
    await platform.quietStore.queue('input').send({ data: 'text', maxAttempts: 1 })
    await sent.send(1 as never)
    const { id } = await cancelled.send(null, { key: 'k', delayMs: 120 * minuteMs })
    await orders.publish({ type: 'voided', data: 1 })
    await wake()
    await platform.advance(12_000)
    const failed = async (): Promise<number> =>
      (await platform.sql('select from millrace.dead_letters')).length
    expect([ran, await failed()]).toEqual([[], 0])
    return { ...started, failed, stateOfCancelled: async () => (await cancelled.get(id))?.state }
  }

  it('J2 J7: a run or a cancellation that old code cannot read waits for the new deployment, and costs no attempt', async () => {
    const ran: string[] = []
    const { platform, deploy, stateOfCancelled } = await sendNewData(ran)
    await deploy((app) => void declareJobs(app, true, ran))
    await platform.advance(minuteMs)
    expect(ran.toSorted()).toEqual(['input', 'options', 'schema', 'sent', 'sent', 'type'])
    expect(await stateOfCancelled()).toBe('cancelled')
  })

  it('J2 R8: old code leaves a failure hook that it lacks to the new deployment', async () => {
    const hooks: number[] = []
    const declare = (app: App, more: object = {}) =>
      app.job('work', { maxAttempts: 1, backoff: { baseMs: 0 }, ...more }, () =>
        Promise.reject(new Error('no')),
      )
    const hook = { onFailure: ({ id }: { id: number }) => void hooks.push(id) }
    const { platform, wake, deploy } = await startWith(declare)
    const { id } = await declare(webProcess(platform, 'new'), hook).send(null)
    await wake()
    await platform.advance(12_000)
    await deploy((app) => void declare(app, hook))
    await platform.advance(12_000)
    expect(hooks).toEqual([id])
  })

  it('J2: if only an id shows that code is old, it gives a run back for ten minutes', async () => {
    const { platform } = await startWith((app) => void app.job('work', { input: z.number() }, () => {}))
    const web = webProcess(platform, 'new')
    const job = web.job('work', { input: z.unknown() }, () => {})
    const { id } = await web.store.queue('work').send({ data: 'text' })
    // a cron would show that the old code is live again
    platform.store.deliver()
    await platform.advance(7_000)
    expect(await job.get(id)).toMatchObject({ state: 'queued', error: expect.stringContaining('newer') })
    await platform.sql(`update millrace.messages set sent_at = sent_at - interval '10 minutes'`)
    await platform.advance(7_000)
    expect(await job.get(id)).toMatchObject({ state: 'failed' })
  })

  it('J2 R23: a run with atMostOnce that old code cannot read has not started', async () => {
    const ran: unknown[] = []
    const declare = (app: App, input: z.ZodType) =>
      app.job('work', { atMostOnce: true, input }, ({ data }) => void ran.push(data))
    const { platform, deploy } = await startWith((app) => void declare(app, z.number()))
    const web = webProcess(platform, 'new')
    const job = declare(web, z.string())
    // old code would trust data that `job.send` has checked
    const { id } = await web.store.queue('work').send({ data: 'text', maxAttempts: 1 })
    platform.store.deliver()
    await platform.advance(7_000)
    expect(await job.get(id)).toMatchObject({ error: expect.stringContaining('newer') })
    await deploy((app) => void declare(app, z.string()))
    await platform.advance(12_000)
    expect(ran).toEqual(['text'])
  })

  it('J2: after a rollback, those runs fail', async () => {
    const { platform, wake, failed } = await sendNewData([])
    await platform.sql(
      `update millrace.deployments set alone_since = now() - interval '1 hour' where state = 'replaced'`,
    )
    if (options.forwarders !== undefined) platform.running[0]!.kill()
    await wake()
    await platform.advance(minuteMs)
    expect(await failed()).toBe(6)
  })

  /** Only the new code accepts a text as the signal. */
  function declareReview(
    app: App,
    isNew: boolean,
    options: { atMostOnce?: boolean; priority?: number } = {},
  ) {
    const approval: z.ZodType = isNew ? z.union([z.boolean(), z.string()]) : z.boolean()
    return app.job('review', { ...options, signals: { approval } }, async ({ step }) => {
      const draft = await step.run('draft', ({ attempt }) => attempt)
      return [draft, (await step.waitFor('approval'))?.value]
    })
  }

  /** The run is a day old when the new deployment accepts its signal. */
  async function sendNewSignal(options?: Parameters<typeof declareReview>[2], added?: typeof options) {
    const started = await startWith((app) => void declareReview(app, false, options))
    const { platform } = started
    const { id } = await platform.store.queue('review').send({ data: null })
    await platform.advance(2_000)
    await platform.sql(`update millrace.messages set sent_at = sent_at - interval '24 hours'`)
    const job = declareReview(webProcess(platform, 'new'), true, { ...options, ...added })
    await job.signal(id, 'approval', 'later')
    platform.store.deliver()
    await platform.advance(12_000)
    expect((await job.get(id))?.error).toMatch(/^left to a newer deployment: step "approval"/)
    return { ...started, run: () => job.get(id) }
  }

  it.each([
    [{}, { priority: 1 }],
    [{ atMostOnce: true }, {}],
  ])(
    'J2 R3: old code leaves a run whose signal it rejects to the new deployment (%j, %j)',
    async (options, added) => {
      const { platform, deploy, run } = await sendNewSignal(options, added)
      await deploy((app) => void declareReview(app, true, { ...options, ...added }))
      await platform.advance(12_000)
      expect(await run()).toMatchObject({ state: 'succeeded', result: [1, 'later'] })
      expect(platform.logs.filter(({ message }) => message.includes('failed'))).toEqual([])
    },
  )

  it('J2: if only an id shows that code is old, it does so for ten minutes after the signal', async () => {
    const { platform, run } = await sendNewSignal()
    await platform.sql(`update millrace.steps set ended_at = ended_at - interval '10 minutes'`)
    await platform.advance(7_000)
    expect(await run()).toMatchObject({ state: 'failed', error: expect.stringMatching(/^step "approval"/) })
  })
})
