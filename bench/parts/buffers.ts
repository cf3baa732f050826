// P113 and P114: what a forwarder and its monitoring cost at 500 and at 50,000 customers, in the buffers of `pg_stat_statements`.
//
// Each customer has a webhook and 20 events; 5% are disabled, and 5% fail (harness/seed-customers.ts). The `millrace` command runs in
// processes, so `--before` can measure any release. Every statement of the process counts, until it is quiet again. Publishing doesn't.
// The cases of one size share a database, and each starts its own process.
//
// - A poll is one round of all loops, also those for schedules and queues. The process is frozen between two rounds.
// - Polls and requests are repeated until their sessions are warm. The figure is the median of the last five.
// - A start follows a forwarder that has delivered 1,000 events, and was killed. Before the very first start, none has ever run.
// - After the outage, four fifths of the customers have a due retry, but at most 20,000.
// - The WAL has no page images. Postgres writes one at a page's first change after a checkpoint, so they depend on the time, not on the work.
import { setTimeout as delay } from 'node:timers/promises'
import { openMeter, printCostliest, totalOf, type Meter, type Statement } from '../harness/buffer-meter.ts'
import type { Case, Part, Sample } from '../harness/case.ts'
import { customer } from '../harness/deliveries.ts'
import type { ForwarderProcess } from '../harness/forwarder-process.ts'
import { callApi } from '../harness/installation.ts'
import { payload } from '../harness/load.ts'
import { activeOf, healthyOf, seedRetries, webhookOf, type Population } from '../harness/seed-customers.ts'
import { holdsWithin, openService, checkoutsOf, type Service } from '../harness/service.ts'

type Site = Service & Meter
/** A forwarder in one of its modes, or the API. */
type Kind = 'listening' | 'polling' | 'serving'

interface Scenario {
  id: string
  title: string
  /** Default: `tenants`. */
  layout?: Population['layout']
  /** The figures are divided by this. Default: 1. */
  per?(customers: number): number
  measure(site: Site, firstStart: Statement[]): Promise<Statement[]>
}

const pollMs = 2_000
const polling = {
  MILLRACE_LISTEN: '0',
  MILLRACE_POLL_MIN_MS: String(pollMs),
  MILLRACE_POLL_MAX_MS: String(pollMs),
}
const retriesOf = (customers: number): number => Math.min(0.8 * customers, 20_000)

const scenarios: Scenario[] = [
  { id: 'first-start', title: 'the very first start', measure: async (_, firstStart) => firstStart },
  { id: 'metrics', title: '/metrics', measure: metrics },
  { id: 'doctor', title: 'doctor', measure: doctor },
  { id: 'idle-poll', title: 'an idle poll', measure: (site) => poll(site, 0) },
  { id: 'polled-event', title: 'a lone event, polled', measure: (site) => poll(site, 1) },
  { id: 'restart', title: 'a start', measure: restart },
  { id: 'due-retries', title: 'each due retry after an outage', per: retriesOf, measure: dueRetries },
  {
    id: 'to-all',
    title: 'each delivery of one event to all',
    layout: 'shared',
    per: (customers) => activeOf(customers).length,
    measure: toAll,
  },
  {
    id: 'idle-streams',
    title: 'an idle poll, with a stream for each',
    layout: 'streams',
    measure: (site) => poll(site, 0),
  },
]

/** Starts a process that is counted, and lets it become quiet before `work`. Kills it afterwards. */
async function withProcess<T>(
  site: Site,
  kind: Kind,
  work: (started: ForwarderProcess) => Promise<T>,
): Promise<T> {
  const env = { ...site.env, ...(kind === 'polling' && polling) }
  const started = await site.start(kind === 'serving' ? 'serve' : 'forward', env)
  await site.quiet(kind === 'polling' ? 300 : undefined)
  return work(started).finally(() => started.stop('SIGKILL'))
}

/** Waits until `cause` has led to so many requests, and their outcomes are saved. */
async function deliver(site: Site, count: number, cause: () => unknown, quietMs?: number): Promise<void> {
  const wanted = site.endpoints.requests + count
  await cause()
  if (!(await holdsWithin(60_000 + 20 * count, () => site.endpoints.requests >= wanted)))
    throw new Error(`${wanted - site.endpoints.requests} of ${count} requests have not arrived`)
  await site.quiet(quietMs)
}

/** Publishes to healthy customers in turn. */
async function publish(site: Site, count: number): Promise<void> {
  const healthy = healthyOf(site.customers)
  const events = Array.from({ length: count }, (_, n) => ({
    type: 'order.placed',
    key: 'k',
    tenant: customer(healthy[(site.endpoints.requests + n) % healthy.length]!),
    data: payload,
  }))
  while (events.length > 0) await site.post('/v1/streams/orders/events', events.splice(0, 1_000))
}

async function whenWarm(warmUps: number, count: () => Promise<Statement[]>): Promise<Statement[]> {
  const all: Statement[][] = []
  while (all.length < warmUps + 5) all.push(await count())
  return all.slice(warmUps).toSorted((a, b) => totalOf(a, 'buffers') - totalOf(b, 'buffers'))[2]!
}

function start(site: Site): Promise<Statement[]> {
  return site.count(() => withProcess(site, 'listening', async () => {}))
}

async function restart(site: Site): Promise<Statement[]> {
  await withProcess(site, 'listening', () => deliver(site, 1_000, () => publish(site, 1_000)))
  return start(site)
}

function metrics(site: Site): Promise<Statement[]> {
  return withProcess(site, 'listening', (api) =>
    whenWarm(2, () => site.count(() => callApi(api, '/metrics'))),
  )
}

function doctor(site: Site): Promise<Statement[]> {
  return withProcess(site, 'serving', ({ port }) =>
    site.count(() => site.run('doctor', { ...site.env, MILLRACE_URL: `http://127.0.0.1:${port}` })),
  )
}

function poll(site: Site, events: number): Promise<Statement[]> {
  return withProcess(site, 'polling', ({ pid }) =>
    whenWarm(7, async () => {
      process.kill(pid, 'SIGSTOP')
      await Promise.all([publish(site, events), delay(pollMs)])
      return site.count(() => deliver(site, events, () => process.kill(pid, 'SIGCONT'), 300))
    }),
  )
}

function dueRetries(site: Site): Promise<Statement[]> {
  const failed = healthyOf(site.customers).slice(0, retriesOf(site.customers))
  async function endOutage(): Promise<void> {
    await seedRetries(site.pool, failed, 0)
    // instead of the forwarder's timer
    await site.pool.query('select millrace.wake_webhook($1)', [webhookOf(failed[0]!)])
  }
  return withProcess(site, 'listening', () => site.count(() => deliver(site, failed.length, endOutage)))
}

function toAll(site: Site): Promise<Statement[]> {
  const announce = (): Promise<void> =>
    site.post('/v1/streams/orders/events', { type: 'prices.changed', data: payload })
  return withProcess(site, 'listening', () =>
    site.count(() => deliver(site, activeOf(site.customers).length, announce)),
  )
}

export const buffers: Part = {
  async open(lab, options) {
    const checkouts = checkoutsOf(options)
    const sizes = options.customers ? [options.customers] : options.quick ? [500] : [500, 50_000]
    const services: Service[] = []
    await lab.setPageImages(false)
    const sites = new Map<string, Parameters<Scenario['measure']>>()

    async function measure(scenario: Scenario, checkout: string, population: Population): Promise<Sample> {
      const key = JSON.stringify([checkout, population])
      if (!sites.has(key)) {
        const service = await openService(lab, checkout, population)
        services.push(service)
        const site = { ...service, ...(await openMeter(service, options.statements)) }
        sites.set(key, [site, await start(site)])
      }
      const [site, firstStart] = sites.get(key)!
      // as autovacuum would, so that no case reads the dead rows of the one before
      await site.pool.query('vacuum')
      const statements = await scenario.measure(site, firstStart)
      if (options.statements) printCostliest(statements)
      const per = scenario.per?.(population.customers) ?? 1
      return Object.fromEntries(
        (['buffers', 'wal', 'ms'] as const).map((name) => [name, totalOf(statements, name) / per]),
      )
    }

    function caseOf(scenario: Scenario, size: number): Case {
      const { id, title, layout = 'tenants' } = scenario
      const customers = layout === 'streams' ? size / 50 : size
      return {
        id: `${id}-${customers}`,
        title: `${customers.toLocaleString('en')} customers: ${title}`,
        units: { buffers: 'buffers', wal: 'bytes of WAL', ms: 'ms in Postgres' },
        once: true,
        contestants: checkouts.map(([name, checkout]) => ({
          name,
          measure: () => measure(scenario, checkout, { customers, layout }),
        })),
      }
    }

    return {
      cases: sizes.flatMap((size) => scenarios.map((scenario) => caseOf(scenario, size))),
      async close() {
        for (const service of services) await service.close()
        await lab.setPageImages(true)
      },
    }
  },
}
