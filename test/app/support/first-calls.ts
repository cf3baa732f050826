// Every call that an app offers, for two versions of its code.
import { z } from 'zod'
import type { App } from '../../../src/app/entries/node-app.ts'
import { coreRoutes, routesOfWork } from '../../../src/base/api/routes/routes.ts'
import type { TxOption } from '../../../src/postgres/db/port.ts'
import { slack } from '../../../src/webhooks/chat/formats.ts'
import { createSender } from '../../webhooks/inbound/support/senders.ts'
import { rootKey } from './apps.ts'

export const stripe = await createSender('stripe', 'stripe')
const minuteMs = 60_000

/** The newer code has more types, wider schemas and triggers, other limits, a cron, a format and a source. */
export function declareShop(app: App, isNew: boolean) {
  const data = isNew ? z.unknown() : z.number()
  const orders = app.stream<Record<string, z.ZodType>>('orders', {
    events: { made: data, ...(isNew && { paid: data }) },
    retention: { count: isNew ? 2000 : 1000 },
    ...(isNew && { formats: { slack: slack({ paid: () => 'paid' }) } }),
  })
  const payments = isNew
    ? app.source('stripe', { provider: 'stripe', secret: stripe.input.secret })
    : undefined
  const on = [
    orders.on(...(isNew ? ['made', 'paid'] : ['made'])),
    { stream: 'stored', types: [isNew ? '*' : 'none'] },
  ]
  app.job('mail', { on: [...on, ...(payments ? [payments.on('charged')] : [])] }, () => {})
  const limits = isNew
    ? { startWithinMs: 5 * minuteMs, concurrency: 2, cron: '0 3 1 1 *' }
    : { startWithinMs: 60 * minuteMs }
  return { app, store: app.store, orders, payments: payments!, job: app.job('work', limits, () => {}) }
}

/** What a call gets: the newer code, and what the database had before it. */
export type Shop = ReturnType<typeof declareShop> & { run: number; webhook: string; url: string }
export type Call = (shop: Shop) => Promise<unknown>

const paid = { type: 'paid', data: 'text' }
const made = { type: 'made', data: 'text' }
const daily = { cron: '0 4 1 1 *', data: null }
const ends = (): { signal: AbortSignal } => ({ signal: AbortSignal.abort() })

/** Runs a call in a transaction that Millrace hasn't begun. */
function inOwn(call: (shop: Shop, options: TxOption) => Promise<unknown>): Call {
  return (shop) => shop.store.db.drizzle.transaction((tx) => call(shop, { tx }))
}

async function first(following: { tryNext(): Promise<unknown>; close(): void }): Promise<unknown> {
  return following.tryNext().finally(() => following.close())
}

/** By the name of the handle and the method. More words tell several cases apart. */
export const calls: Record<string, Call> = {
  'app.portalLink': ({ app }) => app.portalLink('acme'),
  'job.send': ({ job }) => job.send(null, { dedupeKey: 'new' }),
  'job.send in a transaction': inOwn(({ job }, options) => job.send(null, { dedupeKey: 'new', ...options })),
  'job.sendMany': ({ job }) => job.sendMany([{ data: null, dedupeKey: 'run', dedupeMode: 'replace' }]),
  'job.get': ({ job }) => job.get({ dedupeKey: 'run' }),
  'job.result': ({ job, run }) =>
    job
      .cancel(run)
      .then(() => job.result(run))
      .catch(({ code }) => code),
  'job.signal': ({ job, run }) => job.signal(run, 'go', 1),
  'job.cancel': ({ job, run }) => job.cancel(run),
  'job.cancel in a transaction': inOwn(({ job, run }, options) => job.cancel(run, options)),
  'job.cancelAll': ({ job }) => job.cancelAll({ key: 'k' }),
  'job.list': ({ job }) => job.list({ key: 'k' }),
  'job.retry': ({ job, run }) => job.retry(run),
  'job.token': ({ job }) => job.token({ dedupeKey: 'run' }),
  'job.output': ({ job, run }) => job.output(run, ends())[Symbol.asyncIterator]().next(),
  'job.readOutput': ({ job, run }) => job.readOutput(run),
  'job.schedule': ({ job }) => job.schedule('daily', daily),
  'job.unschedule': ({ job }) => job.unschedule('daily'),
  'stream.publish': ({ orders }) => orders.publish(paid),
  'stream.publish in a transaction': inOwn(({ orders }, options) => orders.publish(paid, options)),
  'stream.publishMany': ({ orders }) => orders.publishMany([paid, made]),
  'stream.preview': ({ orders, webhook }) => orders.preview(webhook, paid).then((request) => request?.url),
  'stream.token': ({ orders }) => orders.token(),
  'stream.read': ({ orders }) => orders.read(),
  'stream.subscribe': ({ orders }) => first(orders.subscribe()),
  'stream.search': ({ orders }) => orders.search({}),
  'stream.trim': ({ orders }) => orders.trim(0),
  'stream.erase': ({ orders }) => orders.erase([]),
  'stream.info': ({ orders }) => orders.info(),
  'stream.info in a transaction': inOwn(({ orders }, options) => orders.info(options)),
  'stream.configure': ({ orders }) => orders.configure({ count: 5 }),
  'stream.configure in a transaction': inOwn(({ orders }, options) =>
    orders.configure({ count: 5 }, options),
  ),
  'stream.openToAgents': ({ orders }) => orders.openToAgents(true),
  'stream.info of a source': ({ payments }) => payments.info(),
  'stream.publish of a source': ({ payments }) => payments.publish(paid),
  'consumer.offset': ({ orders }) => orders.consumer('c').offset(),
  'consumer.save': ({ payments }) => payments.consumer('c').save(0),
  'consumer.seek': ({ payments }) => payments.consumer('c').seek(0),
  'consumer.delete': ({ payments }) => payments.consumer('c').delete(),
  'consumer.read': ({ orders }) => orders.consumer('c').read(),
  'consumer.subscribe': ({ orders }) => first(orders.consumer('c').subscribe()),
  'store.transaction': ({ store, orders }) => store.transaction((tx) => orders.publish(paid, { tx })),
  'store.batch': ({ store, orders }) => store.batch((tx) => [orders.publish(paid, { tx })]),
  'store.stream': ({ store }) => store.stream('orders').publish(made),
  'store.streams': ({ store }) => store.streams(),
  'store.queue': ({ store }) => store.queue('work').configure({ concurrency: 9 }),
  'store.queues': ({ store }) => store.queues(),
  'store.eventTypes': ({ store }) => store.eventTypes.list('orders'),
  'store.sources': ({ store }) => store.sources.get('stripe'),
  'store.schedules': ({ store }) => store.schedules.pause('work'),
  'store.webhooks': ({ store, url }) => store.webhooks.create({ stream: 'orders', url, format: 'slack' }),
  'a declared source': async ({ app }) => answerOf(app, '/in/stripe', await stripe.sample({ id: 'evt_1' })),
  'a stored source': async ({ app }) => answerOf(app, '/in/stored', await stripe.sample({ id: 'evt_1' })),
}

async function answerOf(app: App, path: string, init: RequestInit): Promise<unknown> {
  const answer = await app.fetch(new Request(`http://app.test/millrace${path}`, init))
  const text = await answer.text()
  if (answer.headers.get('content-type')?.includes('json')) return [answer.status, JSON.parse(text)]
  // of metrics, their names and labels
  return [answer.status, text.replace(/ [\d.e+-]+$/gm, '')]
}

const bodies: Record<string, object> = {
  'POST /v1/streams/:stream/events': made,
  'POST /v1/jobs/:job/runs': { data: null },
  'PATCH /v1/queues/:queue': { concurrency: 9 },
}

/** All routes below `/v1` begin in the same way, so without `all`, it leaves out those without a body here. */
export function routeCalls(all: boolean): Record<string, Call> {
  const names = Object.keys({ ...coreRoutes, ...routesOfWork }).filter(
    (name) => name !== 'GET /v1/channels/:channel' && (all || !name.includes(' /v1/') || name in bodies),
  )
  return Object.fromEntries(names.map((name) => [name, (shop: Shop) => callRoute(shop, name)]))
}

function callRoute({ app, run, webhook }: Shop, name: string): Promise<unknown> {
  const [method = '', pattern = ''] = name.split(' ')
  const isWebhook = pattern.startsWith('/v1/webhooks')
  const values: Record<string, unknown> = {
    ...{ stream: 'orders', type: 'paid', job: 'work', queue: 'work', run, id: isWebhook ? webhook : run },
    name: /^\/(in|v1\/sources)/.test(pattern) ? 'stripe' : 'work',
  }
  return answerOf(
    app,
    pattern.replace(/:(\w+)/g, (_, part: string) => String(values[part] ?? 1)),
    {
      method,
      headers: { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' },
      ...(method !== 'GET' && method !== 'DELETE' && { body: JSON.stringify(bodies[name] ?? {}) }),
    },
  )
}
