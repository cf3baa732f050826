// P104 and P105: from a request to its webhook, with each tool installed in a project of its own.
//
// A Hono app takes events of 2 KB for 1,000 customers, who have one endpoint each. A second process delivers them to a
// local receiver, with the options for Node in `deploy/`. The figure is the CPU time of both processes and of Postgres for
// each delivered event. Each tool keeps its processes and its database through all cases, and delivers 18,000 events
// before it is timed, the last 2,000 from a single publisher. A steady stream is evenly spaced, and is timed while it flows, without its start and its end.
// The tools take turns. Only a tool's own processes and the sessions of its own database count, so nobody pays for another's polls.
// The server's background processes count for the tool whose turn it is.
// Measure on a quiet machine: on a busy one, events queue up and share statements, as if they came faster. The transactions for
// each event show that.
import { setTimeout as delay } from 'node:timers/promises'
import type { Case, Part, Sample } from '../harness/case.ts'
import { monotonicMs } from '../harness/clock.ts'
import { builds, listenersWithHono, pgBossWithHono, type Entrant } from '../harness/entrants.ts'
import type { Lab } from '../harness/lab.ts'
import { together } from '../harness/load.ts'
import { percentile } from '../harness/stats.ts'
import { openWebhookSite, type Usage, type WebhookSite } from '../harness/webhook-site.ts'

const cpuUnits = {
  cpu: 'CPU µs/event',
  route: 'in the route',
  sender: 'in the sender',
  postgres: 'in Postgres',
  transactions: 'transactions/event',
}
/** Longer than outcomes wait to be saved. */
const settleMs = 300
/** During the others' turns, a pool closes its idle sessions. New ones need this long to plan their statements. */
const leadInSeconds = 2

function perEvent({ route, sender, postgres, transactions }: Usage, events: number): Sample {
  const each = (ms: number): number => (1000 * ms) / events
  return {
    cpu: each(route + sender + postgres),
    route: each(route),
    sender: each(sender),
    postgres: each(postgres),
    transactions: transactions / events,
  }
}

async function busy(
  { receiver }: Lab,
  site: WebhookSite,
  count: number,
  { withKey = false, publishers = 16 } = {},
): Promise<Sample> {
  const { done } = await receiver.expect(count)
  const cpu = await site.watchUsage()
  let next = 0
  const publishing = together(publishers, async () => {
    while (next < count) await site.publish(next++, withKey)
  })
  await Promise.all([publishing, done])
  await delay(settleMs)
  return perEvent(await cpu(), count)
}

/** During the others' turns, a pool may have closed its connections. */
async function busyAgain(lab: Lab, site: WebhookSite, count: number, withKey: boolean): Promise<Sample> {
  await busy(lab, site, count / 4, { withKey })
  return busy(lab, site, count, { withKey })
}

/** Publishes on time, whether or not earlier events have arrived. Delays count from just before the request. */
async function steady(
  { receiver }: Lab,
  site: WebhookSite,
  perSecond: number,
  seconds: number,
): Promise<Sample> {
  const first = Math.ceil(leadInSeconds * perSecond)
  const count = Math.round(seconds * perSecond)
  // opens the bench's own session, which would otherwise make the count start late
  await site.watchUsage()
  const { times } = await receiver.record(first + count)
  const sentAt: number[] = []
  const publishing: Promise<void>[] = []
  const start = monotonicMs()
  const turnOf = (n: number): Promise<void> =>
    delay(Math.max(0, start + (n * 1000) / perSecond - monotonicMs()))
  // between two requests, so that none is counted in part
  const used = turnOf(first - 0.5)
    .then(site.watchUsage)
    .then((cpu) => turnOf(first + count - 0.5).then(cpu))
  for (let n = 0; n < first + count; n++) {
    if (monotonicMs() < start + (n * 1000) / perSecond) await turnOf(n)
    sentAt.push(monotonicMs())
    publishing.push(site.publish(n))
  }
  await Promise.all(publishing)
  const delays = [...(await times)].filter(([n]) => n >= first).map(([n, at]) => at - sentAt[n]!)
  const [p50, p99] = [percentile(delays, 0.5), percentile(delays, 0.99)]
  if (p99 > 1_000) console.log('    A tool has fallen behind by over a second, so its CPU time is too low.')
  return { ...perEvent(await used, count), p50, p99 }
}

export const installedWebhooks: Part = {
  async open(lab, options) {
    const { quick } = options
    const sites = new Map<Entrant, WebhookSite>()
    async function warmSite(entrant: Entrant): Promise<WebhookSite> {
      if (sites.has(entrant)) return sites.get(entrant)!
      const site = await openWebhookSite(lab, entrant, quick ? 50 : 1_000)
      sites.set(entrant, site)
      // graphile-worker stalls on a large backlog after its empty table was analyzed
      const bursts = listenersWithHono.includes(entrant) && !quick ? 20 : 1
      for (const withKey of [true, false]) {
        for (let n = 0; n < bursts; n++) await busy(lab, site, quick ? 100 : 8_000 / bursts, { withKey })
        await site.vacuum()
      }
      await busy(lab, site, quick ? 10 : 2_000, { publishers: 1 })
      return site
    }
    const own = builds(options)
    const caseOf = (
      about: Omit<Case, 'contestants'>,
      measure: (site: WebhookSite) => Promise<Sample>,
      entrants = [...own, pgBossWithHono],
    ): Case => ({
      ...about,
      contestants: entrants.map((entrant) => ({
        name: entrant.name,
        settings: own.includes(entrant) ? '`createApp` and `millrace forward`' : entrant.settings,
        measure: async () => measure(await warmSite(entrant)),
      })),
    })
    const events = quick ? 100 : 1_200
    const delays = { p50: 'ms, median', p99: 'ms, p99' }
    return {
      cases: [
        caseOf({ id: 'webhooks-busy', title: '16 busy publishers', units: cpuUnits }, (site) =>
          busyAgain(lab, site, events, false),
        ),
        caseOf(
          { id: 'webhooks-keyed', title: 'the same, each with an `Idempotency-Key`', units: cpuUnits },
          (site) => busyAgain(lab, site, events, true),
        ),
        ...[300, 20].map((rate) =>
          caseOf(
            { id: `webhooks-${rate}`, title: `a steady ${rate} a second`, units: { ...cpuUnits, ...delays } },
            (site) => steady(lab, site, rate, quick ? 0.5 : rate < 100 ? 3 : 1.5),
            [...own, pgBossWithHono, ...listenersWithHono],
          ),
        ),
        caseOf(
          {
            id: 'webhooks-lone',
            title: 'a lone event, from publish to receipt',
            units: { p50: delays.p50 },
            once: true,
          },
          async (site) => ({ p50: (await steady(lab, site, 3, quick ? 1 : 7)).p50! }),
          own,
        ),
      ],
      async close() {
        for (const site of sites.values()) await site.close()
      },
    }
  },
}
