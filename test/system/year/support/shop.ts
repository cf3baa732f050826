import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { days, defineApp, giveUp, hours } from 'millrace/app'
import { z } from 'zod'

export const sourceSecret = `whsec_${btoa('the secret of a provider')}`

/** Where the shop differs from the defaults, in days, by the manual's kinds of data. */
export const settings = { events: 30, 'dedupe keys': 30, 'finished messages of a queue': 3 }

export const accountsTable = `create table accounts (id integer primary key, tenant text, note text);
  select millrace.watch_table('accounts', columns => array['id', 'note'], tenant_column => 'tenant')`

const note = z.object({ note: z.string() })
const silent = { debug() {}, info() {}, warn() {}, error() {} }

/**
 * The code of an app with every feature, in one of its releases. Each renames a job and an event type, and removes a job and a
 * consumer. The second also renames a stream.
 */
export function defineShop(release: number) {
  const app = defineApp({ name: 'shop', log: silent })
  const placed = `order.placed.v${release}`
  const orders = app.stream('orders', {
    events: { [placed]: note, 'order.cancelled': note },
    retention: { ageMs: days(settings.events) },
    formats: { legacy: ({ event }) => event.type !== 'order.cancelled' && { body: event.dataText } },
  })
  const visits = app.stream(release === 0 ? 'clicks' : 'visits', { retention: { ageMs: days(6) } })
  const accounts = app.table(pgTable('accounts', { id: integer().primaryKey(), note: text() }), {
    columns: ['id', 'note'],
  })
  const payments = app.source('payments', { provider: 'svix', secret: sourceSecret })
  const limit = app.limit('mailer', { concurrency: 1 })

  const mail = app.job('mail', { input: note, limit, maxAttempts: 1 }, ({ data }) => {
    if (data.note.endsWith('!')) throw giveUp(`no address for ${data.note}`)
    return data
  })
  const receipt = app.job(
    `receipt-${release}`,
    {
      on: orders.on(placed),
      ...(release > 0 && { replaces: `receipt-${release - 1}` }),
      keyRateLimit: { starts: 10, perMs: hours(1) },
      maxAttempts: 1,
      onFailure: ({ data }) => data,
    },
    async ({ data, step, log, emit, progress }) => {
      const input = data as z.infer<typeof note>
      log.info(input.note)
      await Promise.all([emit(input), progress(input)])
      await step.run('copy', () => input)
      await step.callMany('mails', mail, [input, { note: `${input.note}!` }])
    },
  )
  const approval = app.job(
    `approval-${release}`,
    { input: note, cancelOn: orders.on('order.cancelled') },
    ({ step }) => step.waitFor('approved'),
  )
  const sync = app.job('sync', { input: note, rateLimit: 1000, keyOrder: false }, ({ data }) => data)
  app.job('audit', { on: accounts.on('accounts.inserted') }, ({ data }) => data)
  app.job('book', { on: payments.on('invoice.paid') }, ({ data }) => data)
  // a rebuild would stop at a held event whose type is no longer declared
  const tally = app.consumer('tally', { on: orders.on('order.cancelled'), reset() {} }, () => {})
  // one of these stays blocked until the next release removes it
  app.consumer(
    `search-${release}`,
    { on: accounts.on(), maxAttempts: 1, backoff: { baseMs: days(2) } },
    () => {
      if (release === 1) throw new Error('the index is down')
    },
  )
  app.job('report', { cron: '0 0 15 * *' }, () => {})
  app.job('page', { on: app.alerts.on('job.failed') }, ({ data }) => data)
  const ticket = app.job('ticket', { input: z.unknown() }, ({ data }) => data)
  app.job('escalate', { on: app.alerts.on('webhook.exhausted') }, ({ data, step }) =>
    step.call('ticket', ticket, data),
  )
  return { app, placed, orders, visits, receipt, approval, sync, tally }
}

export type Shop = ReturnType<typeof defineShop>
