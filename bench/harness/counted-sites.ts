import { fileURLToPath } from 'node:url'
import type { Case, Sample } from './case.ts'
import { customer } from './deliveries.ts'
import { install, openSession, type DrivenForwarder, type Session } from './driven-forwarder.ts'
import { startCountingPostgres } from './instructions.ts'
import { earlierBuild, isAmong, type RunOptions } from './options.ts'

/** A stream with a webhook for each customer, in a Postgres that counts its instructions. */
export interface Site {
  forwarder: DrivenForwarder
  /** In millions. */
  count(work: () => Promise<void>): Promise<number>
  /** The next customers in turn. */
  next(count: number): string[]
}

/** The streams `plain` and `rare` of this checkout, and of `--before`. */
export interface CountedSites {
  caseOf(
    about: Omit<Case, 'contestants'>,
    stream: 'plain' | 'rare',
    measure: (site: Site) => Promise<Sample>,
  ): Case
  close(): Promise<void>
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

export async function openCountedSites(
  { before, who }: RunOptions,
  customers: number,
): Promise<CountedSites> {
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
  return {
    caseOf,
    async close() {
      for (const session of sessions) await session.close()
      await postgres.close()
    },
  }
}
