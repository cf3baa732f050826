// P133: the buffers that a forwarder needs for an event, while an old snapshot keeps vacuum from removing dead rows.
//
// 500 healthy customers get 100 events a second, in turn. Two or three are published every 25 ms, but only when the earlier ones have
// arrived. Otherwise, slow claims would take more events each, and look cheaper. Every statement of the forwarder counts, and publishing
// doesn't. Before each count, the forwarder delivers for five seconds.
//
// - The dead rows of the snapshot's 30 minutes are written in bulk (harness/dead-rows.ts). For a snapshot of one minute, that gave
//   4% more buffers than real traffic, and about 10% more in the look-ups of webhooks.
// - After the snapshot, vacuum leaves the tables at their size, as it does when their last pages are in use. The goal allows a minute
//   to recover, but the bench only gives it those five seconds.
import { setTimeout as delay } from 'node:timers/promises'
import { openMeter, printCostliest, totalOf, type Meter } from '../harness/buffer-meter.ts'
import type { Part, Sample } from '../harness/case.ts'
import { leaveDeadRows, pace } from '../harness/dead-rows.ts'
import { customer } from '../harness/deliveries.ts'
import { payload } from '../harness/load.ts'
import type { RunOptions } from '../harness/options.ts'
import { healthyOf, webhookOf } from '../harness/seed-customers.ts'
import { openService, prepareCheckouts, type Service } from '../harness/service.ts'

/** 500 of them are healthy. The others get no events. */
const customers = 555
const healthy = healthyOf(customers)
/** Once in so many events, a claim also moves the backlog, and looks up every webhook for that. */
const backlogCycle = 2_048

/** Publishes to the next customers in one request, and waits until the events have arrived. */
async function deliver({ endpoints, post }: Service, count: number): Promise<void> {
  const first = endpoints.requests
  const events = Array.from({ length: count }, (_, n) => ({
    type: 'order.placed',
    tenant: customer(healthy[(first + n) % healthy.length]!),
    data: payload,
  }))
  await post('/v1/streams/orders/events', events)
  for (const end = performance.now() + 60_000; endpoints.requests < first + count; await delay(2))
    if (performance.now() > end) throw new Error('an event has not arrived within a minute')
}

async function trickle(service: Service, events: number): Promise<void> {
  for (let claim = 1, sent = 0; sent < events; claim++) {
    const due = Math.min(events, Math.floor((claim * pace.eventsPerFlush) / pace.claimsPerFlush))
    await Promise.all([deliver(service, due - sent), delay(pace.claimMs)])
    sent = due
  }
}

async function withSnapshot<T>({ pool }: Service, work: () => Promise<T>): Promise<T> {
  const session = await pool.connect()
  await session.query('begin isolation level repeatable read; select 1')
  return work().finally(() => session.query('rollback').finally(() => session.release()))
}

async function measure(site: Service & Meter, { quick, statements }: RunOptions): Promise<Sample> {
  const round = quick ? 100 : healthy.length
  async function buffersEach(when: string, events: number): Promise<number> {
    // as autovacuum would
    await site.pool.query('vacuum (analyze, truncate false)')
    await trickle(site, round)
    const counted = await site.count(() => trickle(site, events))
    if (statements) {
      console.log(`    ${events} events ${when} the snapshot:`)
      printCostliest(counted)
    }
    await site.quiet(300)
    return totalOf(counted, 'buffers') / events
  }
  await site.start('forward', site.env)
  // gets past the backlog's first moves, which are short, and puts none into the two short counts
  for (let n = 0; n < 7; n++) await deliver(site, round)
  const before = await buffersEach('before', round)
  const during = await withSnapshot(site, async () => {
    await leaveDeadRows(site.pool, healthy.map(webhookOf), quick ? 60 : 1_800)
    return buffersEach('during', quick ? round : backlogCycle)
  })
  const after = await buffersEach('after', round)
  return { before, during, after, lasting: after / before }
}

export const oldSnapshot: Part = {
  name: 'old-snapshot',
  keepsEarlierBuild: true,
  async open(lab, options) {
    const contestants = (await prepareCheckouts(options)).map(([name, checkout]) => ({
      name,
      async measure(): Promise<Sample> {
        const service = await openService(lab, checkout, { customers, layout: 'tenants' })
        const meter = await openMeter(service, options.statements)
        return measure({ ...service, ...meter }, options).finally(service.close)
      },
    }))
    const each = 'buffers/event'
    const units = { before: each, during: each, after: each, lasting: 'times as many' }
    const title = 'before, during and after a snapshot of 30 minutes'
    return { cases: [{ id: 'old-snapshot', title, units, once: true, contestants }], close: async () => {} }
  },
}
