// P115 and P116: an API and a forwarder with the options in `deploy/`, and the 50,000 customers of harness/seed-customers.ts.
//
// For 45 seconds, 50 events of 2 KB a second go in over HTTP, with LISTEN or by polling. Every tenth is for one busy customer, who replays
// everything after 5 seconds. After 15, the retries of the failing customers fall due, and those of another tenth, who have recovered.
// After 35, the forwarder is killed, and started again. Its leases take 30 seconds to end. What hasn't arrived 40 seconds after the last
// publish is missing, and its delay counts until then. Delays are those of all other active customers, from just before the publish.
//
// To catch up, a forwarder starts after each customer has got two such events. It has three minutes.
//
// The endpoints share one origin without TLS, and answer at once. They verify each request with `standardwebhooks`, and check its order.
import { setTimeout as delay } from 'node:timers/promises'
import { openMeter } from '../harness/buffer-meter.ts'
import type { Case, Part, Sample } from '../harness/case.ts'
import { createReceipts, type Receipts } from '../harness/receipts.ts'
import { activeOf, healthyOf, isFailing, seedRetries, webhookOf } from '../harness/seed-customers.ts'
import { holdsWithin, openService, prepareCheckouts, type Service } from '../harness/service.ts'
import { percentile } from '../harness/stats.ts'

interface Published {
  id: number
  n: number
  at: number
}

const perSecond = 50
const afterMs = { replay: 5_000, retries: 15_000, kill: 35_000, end: 45_000 }
const busy = 1
const events = '/v1/streams/orders/events'

/** Doesn't wait for answers, except for that to the same customer's previous event. */
async function publishSteadily(service: Service, receipts: Receipts): Promise<Published[]> {
  const active = activeOf(service.customers)
  const requests = new Map<number, Promise<void>>()
  const published: Published[] = []
  const start = performance.now()
  for (let turn = 0; turn < (afterMs.end / 1000) * perSecond; turn++) {
    await delay(Math.max(0, start + (turn * 1000) / perSecond - performance.now()))
    const id = turn % 10 === 0 ? busy : active[turn % active.length]!
    const event = receipts.next(id)
    published.push({ id, n: event.data.n, at: performance.now() })
    const request = Promise.resolve(requests.get(id)).then(() => service.post(events, event))
    // it is thrown below, so that the processes are stopped
    request.catch(() => {})
    requests.set(id, request)
  }
  await Promise.all(requests.values())
  return published
}

/** Returns the customers whose retry will fall due. */
async function planRetries({ pool, customers }: Service): Promise<Set<number>> {
  const recovered = healthyOf(customers).filter((id) => id % 10 === 5)
  await pool.query(
    `with due as (update millrace.deliveries set due_at = now() + $1 * interval '1 millisecond' where state = 'retrying' returning *)
     update millrace.webhooks w set due_at = due.due_at from due where w.id = due.webhook_id`,
    [afterMs.retries],
  )
  await seedRetries(pool, recovered, afterMs.retries)
  return new Set([...recovered, ...activeOf(customers).filter(isFailing)])
}

/** So that the measured forwarder isn't the very first of its database. */
async function serveOnce(service: Service): Promise<void> {
  const meter = await openMeter(service, false)
  const first = await service.start('forward', meter.env)
  await meter.quiet()
  await first.stop()
}

async function underTrouble(service: Service, receipts: Receipts, env: NodeJS.ProcessEnv): Promise<Sample> {
  const forwarder = await service.start('forward', env)
  const retrying = await planRetries(service)
  retrying.forEach(receipts.expectRetry)
  async function replay(): Promise<void> {
    receipts.expectReplay(busy)
    await service.post(`/v1/webhooks/${webhookOf(busy)}/seek`, { offset: 0 })
  }
  async function kill(): Promise<void> {
    await forwarder.stop('SIGKILL')
    // for the requests that it has left in the sockets
    await delay(100)
    receipts.expectRepeats()
    await service.start('forward', env)
  }
  const [published] = await Promise.all([
    publishSteadily(service, receipts),
    delay(afterMs.replay).then(replay),
    delay(afterMs.kill).then(kill),
  ])
  await allSaved(service, receipts, 40_000)
  const healthy = published.filter(({ id }) => id !== busy && !retrying.has(id))
  const early = healthy.filter(({ at }) => at - published[0]!.at < afterMs.kill - 2_000)
  const delayOf = ({ id, n, at }: Published): number => (receipts.arrivalOf(id, n) ?? performance.now()) - at
  return {
    p50: percentile(healthy.map(delayOf), 0.5),
    p99: percentile(healthy.map(delayOf), 0.99),
    early: percentile(early.map(delayOf), 0.99),
  }
}

async function catchUp(service: Service, receipts: Receipts): Promise<Sample> {
  const ids = [...activeOf(service.customers), ...activeOf(service.customers)]
  while (ids.length > 0) await service.post(events, ids.splice(0, 250).map(receipts.next))
  const start = performance.now()
  const forwarder = await service.start('forward')
  await allSaved(service, receipts, 180_000)
  return { rss: (await forwarder.memory()).most, seconds: (performance.now() - start) / 1000 }
}

/** Also waits for the leases of a killed forwarder, after which its requests are repeated. */
async function allSaved({ pool }: Service, receipts: Receipts, withinMs: number): Promise<void> {
  const isReleased = async (): Promise<boolean> =>
    (await pool.query('select from millrace.webhook_leases where held > 0')).rowCount === 0
  await holdsWithin(withinMs, () => receipts.missing() === 0 && isReleased())
}

export const badDay: Part = {
  name: 'bad-day',
  async open(lab, options) {
    const checkouts = await prepareCheckouts(options)
    const { customers = options.quick ? 500 : 50_000 } = options
    const caseOf = (id: string, title: string, units: Case['units'], play: typeof catchUp): Case => ({
      id,
      title: `${customers.toLocaleString('en')} customers: ${title}`,
      units: {
        ...units,
        missing: 'missing',
        wrong: 'unverified or out of order',
        extra: 'extra requests to failing endpoints',
        unexplained: 'repeats without a kill',
      },
      once: true,
      contestants: checkouts.map(([name, checkout]) => ({
        name,
        async measure() {
          const service = await openService(lab, checkout, { customers, layout: 'tenants' })
          try {
            const receipts = createReceipts(customers)
            service.endpoints.onRequest = receipts.receive
            await serveOnce(service)
            return { ...(await play(service, receipts)), missing: receipts.missing(), ...receipts.counts }
          } finally {
            await service.close()
          }
        },
      })),
    })
    const delays = { p50: 'ms, median', p99: 'ms, p99', early: 'ms, p99 until 2 s before the kill' }
    return {
      cases: [
        caseOf('bad-day-listening', 'a replay, retries and a kill', delays, (service, receipts) =>
          underTrouble(service, receipts, {}),
        ),
        caseOf('bad-day-polling', 'the same, by polling', delays, (service, receipts) =>
          underTrouble(service, receipts, { MILLRACE_LISTEN: '0' }),
        ),
        caseOf(
          'bad-day-catch-up',
          'a forwarder catches up',
          { rss: 'MB at the peak', seconds: 's' },
          catchUp,
        ),
      ],
      close: async () => {},
    }
  },
}
