// P110: the instructions that Postgres needs for an event with a forwarder, counted by callgrind in one warm session.
//
// The stream has 2,000 customers with a webhook each, and events have 2 KB. A lone event is a publish, a claim and a fifth of a
// flush, as at 20 events a second. In the second case, each webhook has a dead letter, credentials, two secrets and a format in
// code. A first claim finds no lease of an earlier one. The other cases leave out the publish. `--before` counts that checkout, too.
import { fileURLToPath } from 'node:url'
import type { Case, Part, Sample } from '../harness/case.ts'
import { customer } from '../harness/deliveries.ts'
import { install, openSession, type DrivenForwarder, type Session } from '../harness/driven-forwarder.ts'
import { startCountingPostgres } from '../harness/instructions.ts'
import { earlierBuild, isAmong } from '../harness/options.ts'

interface Site {
  forwarder: DrivenForwarder
  /** In millions. */
  count(work: () => Promise<void>): Promise<number>
  /** The next customers in turn. */
  next(count: number): string[]
}

/** So many webhooks of each stream are created by the library. */
const created = 50

/** Gives the webhooks of `rare` their cases, and `plain` more customers, whose secrets aren't encrypted. */
const changeFor = (customers: number): string => `
  update millrace.webhooks set format = 'envelope' where sealed_auth is not null;
  insert into millrace.deliveries (webhook_id, "offset", state) select id, 0, 'dead' from millrace.webhooks where format = 'envelope';
  insert into millrace.webhooks
    select copy.* from (select * from millrace.webhooks where format = 'standard' limit 1) w, generate_series(${created}, ${customers - 1}) n,
      jsonb_populate_record(null::millrace.webhooks, to_jsonb(w) || jsonb_build_object('id', 'wh_copy' || n, 'tenant', 'customer-' || n)) copy;
  insert into millrace.webhook_secrets (id, webhook_id, sealed, expires_at)
    select id, id, 'whsec_' || repeat('a', 32), case when format = 'envelope' then now() + interval '24 hours' end
      from millrace.webhooks where format = 'envelope' or id ^@ 'wh_copy'`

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
  // a claim of many webhooks has statements of its own, which have to be planned first
  await forwarder.publish(next(20))
  await forwarder.deliver(20)
  await forwarder.flush()
  await forwarder.publish(next(events))
  const claim = await count(() => forwarder.deliver(events))
  return { claim, flush: await count(forwarder.flush) }
}

export const loneEvent: Part = {
  name: 'lone-event',
  async open(_lab, { before, quick, who }) {
    const [customers, events] = quick ? [100, 5] : [2_000, 10]
    const own = fileURLToPath(new URL('../..', import.meta.url))
    const checkouts = Object.entries({ Millrace: own, ...(before && { [earlierBuild]: before }) }).filter(
      ([name]) => isAmong(who, name),
    )
    const auth = { type: 'basic', username: 'user', password: 'a password' } as const
    const webhooks = Array.from({ length: created }, (_, n) => customer(n)).flatMap((tenant) => [
      { stream: 'plain', tenant },
      { stream: 'rare', tenant, auth },
    ])
    const postgres = await startCountingPostgres(async (createDatabase) => {
      const urls = new Map<string, string>()
      for (const [name, checkout] of checkouts) {
        urls.set(name, await createDatabase(name))
        await install(checkout, urls.get(name)!, webhooks, changeFor(customers))
      }
      return urls
    })
    const sessions: Session[] = []
    const sites = new Map<string, Site>()
    for (const [name, checkout] of checkouts) {
      const url = postgres.prepared.get(name)!
      const session = await openSession(checkout, url)
      sessions.push(session)
      for (const stream of ['plain', 'rare']) {
        let turn = 0
        sites.set(`${name} ${stream}`, {
          forwarder: await session.forward(stream, stream === 'rare'),
          count: async (work) => (await postgres.count(url, work)) / 1e6,
          next: (length) => Array.from({ length }, () => customer(turn++ % customers)),
        })
      }
    }
    const caseOf = (
      about: Omit<Case, 'contestants'>,
      stream: 'plain' | 'rare',
      measure: (site: Site) => Promise<Sample>,
    ): Case => ({
      ...about,
      once: true,
      contestants: checkouts.map(([name]) => ({
        name,
        measure: () => measure(sites.get(`${name} ${stream}`)!),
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
        caseOf(
          { id: 'lone-backlog', title: 'a backlog for a tenth of the customers', units: many },
          'plain',
          (site) => atOnce(site, customers / 10),
        ),
      ],
      async close() {
        for (const session of sessions) await session.close()
        await postgres.close()
      },
    }
  },
}
