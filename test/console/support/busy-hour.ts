import type { WebhookInput } from '../../../src/base/api/webhook.ts'
import type { TestConsole } from './console.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'

const hourMs = 3_600_000
const minutes = 60
const customers = ['acme', 'globex', 'hooli', 'initech', 'stark', 'umbrella', 'wayne', 'wonka']
const types = [
  ...['order.created', 'order.paid', 'order.shipped', 'order.refunded'],
  ...['invoice.paid', 'invoice.overdue'],
]
const people = [
  ['Ada Lovelace', 'GB', 'GBP'],
  ['Grace Hopper', 'US', 'USD'],
  ['Emmy Noether', 'DE', 'EUR'],
] as const

/** Webhooks that need attention. `retried`: how many of the customer's newest events aren't given up yet. */
const troubled = [
  {
    tenant: 'umbrella',
    url: 'https://legacy.umbrella.example/webhooks',
    failingMinutes: 1_610,
    retried: 250,
  },
  { tenant: 'hooli', url: 'https://crm.hooli.example/v1/hooks', failingMinutes: 47 },
  { tenant: 'globex', url: 'https://hooks.globex.example/inbound/millrace', failingMinutes: 12 },
  { tenant: 'stark', url: 'https://old.stark.example/hooks', failingMinutes: 4_000, disabled: true },
]

/**
 * Fills the console with a shop's last hour: four thousand events, webhooks of eight customers, some of which fail, and work in
 * queues. Nothing is random, and nothing is sent: the database only looks as if it had been.
 *
 * @returns the offset of an event that is being retried
 */
export async function fillBusyHour(site: TestConsole): Promise<number> {
  const { client, world } = site
  const stream = 'orders'
  const add = (input: Omit<WebhookInput, 'stream'>) =>
    client.webhooks.create(orAllTenants({ stream, from: 'start', paused: true, ...input }))
  const failing = await Promise.all(troubled.map(({ tenant, url }) => add({ tenant, url })))
  for (const tenant of customers) {
    // so few that the picture of an event that failed shows all of them
    const paths = troubled.some((one) => one.tenant === tenant)
      ? ['events']
      : ['billing', 'crm', 'erp', 'events', 'stock']
    for (const path of paths) await add({ tenant, url: `https://api.${tenant}.example/${path}` })
  }
  await add({ url: 'https://search.internal.example/index' })
  await add({ url: 'https://warehouse.internal.example/events', types: ['order.shipped'] })

  const times = publishTimes(Date.now())
  const { offsets } = await client.stream(stream).publishMany(times.map((_, n) => eventOf(n)))
  await world.sql(
    `update millrace.events e set published_at = t.at
      from unnest($1::bigint[], $2::timestamptz[]) t ("offset", at) where e."offset" = t."offset"`,
    [offsets, times.map((ms) => new Date(ms))],
  )
  await world.sql(`update millrace.webhooks set state = 'active', "offset" = $1`, [offsets.at(-1)])
  await world.sql(
    `insert into millrace.delivery_counts (minute, session, delivered)
      select date_trunc('minute', e.published_at), 0, count(*) + 2 * count(*) filter (where e.type like 'order.%')
      from millrace.events e where e.type not like 'webhook.%' group by 1`,
  )
  for (const [n, { id }] of failing.entries()) await fail(site, id, troubled[n]!)
  await fillQueues(site)
  const [row] = await world.sql<{ offset: string }>(
    `select max("offset") as "offset" from millrace.deliveries where webhook_id = $1`,
    [failing[1]!.id],
  )
  return Number(row!.offset)
}

/** Epoch milliseconds: more at some times than at others. */
function publishTimes(nowMs: number): number[] {
  return Array.from({ length: minutes }, (_, minute) => {
    const count = Math.round(
      60 + 18 * Math.sin(minute / 7) + 7 * Math.sin(minute * 1.3) + 5 * Math.sin(minute * 2.9),
    )
    const startMs = nowMs - (minutes - minute) * 60_000
    return Array.from({ length: count }, (_, n) => startMs + (n * 60_000) / count)
  }).flat()
}

function eventOf(n: number) {
  // looks random, and is the same every time
  const below = (limit: number): number =>
    Math.floor(limit * Math.abs((Math.sin(n * limit + 1) * 10_000) % 1))
  const [name, country, currency] = people[below(people.length)]!
  const data = { total: 12.5 + below(900), currency, customer: { name, country }, items: 1 + below(4) }
  return {
    type: types[below(types.length)]!,
    key: `order-${10_400 + below(200)}`,
    tenant: customers[below(customers.length)]!,
    data,
  }
}

/** One in ten of the customer's events since a time has failed, the newest one too. */
async function fail({ world }: TestConsole, id: string, how: (typeof troubled)[number]): Promise<void> {
  const { failingMinutes, retried = 1_000, disabled = false } = how
  const since = new Date(Date.now() - failingMinutes * 60_000)
  await world.sql(
    `update millrace.webhooks set failing_since = $2, disable_after = $2::timestamptz + interval '5 days',
        state = case when $3 then 'disabled' else 'active' end,
        state_reason = case when $3 then 'answered 410 Gone' end
      where id = $1`,
    [id, since, disabled],
  )
  await world.sql(
    `with failed as (
        select e."offset", e.published_at, e.place > $3 as dead from (
          select e.*, row_number() over (order by e."offset" desc) as place
          from millrace.events e join millrace.webhooks w on w.tenant = e.tenant
          where w.id = $1 and e.published_at > $2) e
        where e.place % 10 = 1
      ), logged as (
        insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome, status)
        select $1, f."offset", 1, f.published_at, 80, 'retry', 500 from failed f
      )
      insert into millrace.deliveries (webhook_id, "offset", state, attempts, due_at, last_status, last_error)
      select $1, f."offset", case when f.dead then 'dead' else 'retrying' end, 1,
        case when not f.dead then now() + interval '2 hours' end, 500, 'answered 500'
      from failed f`,
    [id, since, retried],
  )
}

async function fillQueues({ client }: TestConsole): Promise<void> {
  const jobs = (count: number) => Array.from({ length: count }, (_, data) => ({ data }))
  const emails = client.queue('emails')
  await emails.sendMany(jobs(52))
  const { messages } = await emails.claim({ limit: 18, leaseMs: hourMs })
  await emails.fail(messages.slice(0, 12).map((message) => ({ ...message, reason: 'mailbox unavailable' })))
  const queue = (name: string) => ({ kind: 'queue', name }) as const
  await client.schedules.put('sync-inventory', { target: queue('inventory'), everyMs: hourMs / 4, data: {} })
  await client.schedules.put('nightly-report', { target: queue('reports'), cron: '0 5 * * *', data: {} })
  await client.schedules.put('close-the-books', {
    target: { kind: 'stream', name: 'notifications' },
    cron: '0 6 1 * *',
    type: 'month.closed',
    data: {},
  })
}
