// P110: the instructions that Postgres needs for an event with a forwarder, counted by callgrind in one warm session.
//
// The stream has 2,000 customers with a webhook each, and events have 2 KB. A lone event is a publish, a claim and a fifth of a
// flush, as at 20 events a second. In the second case, each webhook has a dead letter, credentials, two secrets and a format in
// code. A first claim finds no lease of an earlier one. The other cases leave out the publish. `--before` counts that checkout, too.
import { fileURLToPath } from 'node:url'
import type { Case, Part, Sample } from '../harness/case.ts'
import { customer } from '../harness/deliveries.ts'
import { install, startDrivenForwarder, type DrivenForwarder } from '../harness/driven-forwarder.ts'
import { startCountingPostgres } from '../harness/instructions.ts'
import { earlierBuild } from '../harness/options.ts'

interface Site {
  forwarder: DrivenForwarder
  /** In millions. */
  count(work: () => Promise<void>): Promise<number>
  /** The next customers in turn. */
  next(count: number): string[]
}

const rareCases = `
  update millrace.webhooks set format = 'envelope';
  insert into millrace.deliveries (webhook_id, "offset", state) select id, 0, 'dead' from millrace.webhooks;
  insert into millrace.webhook_secrets (id, webhook_id, sealed, expires_at)
    select id || 'old', webhook_id, 'v0.whsec_' || repeat('a', 32), now() + interval '24 hours' from millrace.webhook_secrets`

async function loneEvents({ forwarder, count, next }: Site, events: number): Promise<Sample> {
  async function trickle(length: number, perFlush: number): Promise<void> {
    for (let n = 1; n <= length; n++) {
      await forwarder.publish(next(1))
      await forwarder.deliver(1)
      if (n % perFlush === 0) await forwarder.flush()
    }
  }
  // Postgres plans a statement anew the first five times
  await trickle(7, 1)
  const all = (await count(() => trickle(events, 5))) / events
  await forwarder.publish(next(1))
  const claim = await count(() => forwarder.deliver(1))
  await forwarder.flush()
  return { all, claim }
}

async function atOnce({ forwarder, count, next }: Site, events: number): Promise<Sample> {
  await forwarder.publish(next(events))
  const claim = await count(() => forwarder.deliver(events))
  return { claim, flush: await count(forwarder.flush) }
}

export const loneEvent: Part = {
  name: 'lone-event',
  async open(_lab, { before, quick }) {
    const [customers, events] = quick ? [100, 5] : [2_000, 20]
    const own = fileURLToPath(new URL('../..', import.meta.url))
    const checkouts = Object.entries({ Millrace: own, ...(before && { [earlierBuild]: before }) })
    const webhooksOf = (count: number) => Array.from({ length: count }, (_, n) => ({ tenant: customer(n) }))
    const auth = { type: 'basic', username: 'user', password: 'a password' } as const
    const postgres = await startCountingPostgres(async (createDatabase) => {
      const urls = new Map<string, string>()
      for (const [name, checkout] of checkouts) {
        for (const id of [`plain-${name}`, `rare-${name}`]) urls.set(id, await createDatabase(id))
        await install(checkout, urls.get(`plain-${name}`)!, webhooksOf(customers))
        const rare = webhooksOf(100).map((webhook) => ({ ...webhook, auth }))
        await install(checkout, urls.get(`rare-${name}`)!, rare, rareCases)
      }
      return urls
    })
    const sites = new Map<string, Site>()
    async function siteOf(kind: string, name: string, checkout: string): Promise<Site> {
      const url = postgres.prepared.get(`${kind}-${name}`)!
      if (sites.has(url)) return sites.get(url)!
      let turn = 0
      const site: Site = {
        forwarder: await startDrivenForwarder(checkout, url, kind === 'rare'),
        count: async (work) => (await postgres.count(url, work)) / 1e6,
        next: (length) => Array.from({ length }, () => customer(turn++ % customers)),
      }
      sites.set(url, site)
      return site
    }
    const caseOf = (
      about: Omit<Case, 'contestants'>,
      kind: 'plain' | 'rare',
      measure: (site: Site) => Promise<Sample>,
    ): Case => ({
      ...about,
      once: true,
      contestants: checkouts.map(([name, checkout]) => ({
        name,
        measure: async () => measure(await siteOf(kind, name, checkout)),
      })),
    })
    const lone = { all: 'million instructions', claim: 'in a first claim' }
    const many = { claim: 'million instructions to claim', flush: 'to flush' }
    return {
      cases: [
        caseOf({ id: 'lone-plain', title: 'a lone event', units: lone }, 'plain', (site) =>
          loneEvents(site, events),
        ),
        caseOf({ id: 'lone-rare', title: 'the same, with four rare cases', units: lone }, 'rare', (site) =>
          loneEvents(site, events),
        ),
        caseOf({ id: 'lone-eight', title: 'eight events at once', units: many }, 'plain', (site) =>
          atOnce(site, 8),
        ),
        caseOf({ id: 'lone-backlog', title: 'an event for each customer', units: many }, 'plain', (site) =>
          atOnce(site, customers),
        ),
      ],
      async close() {
        for (const { forwarder } of sites.values()) await forwarder.close()
        await postgres.close()
      },
    }
  },
}
