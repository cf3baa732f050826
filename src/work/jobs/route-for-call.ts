// What a call by dedupe key does instead of waiting for a worker (R26).
import { sql } from 'drizzle-orm'
import type { Ports } from '../../base/ports/ports.ts'
import { silentLog } from '../../base/ports/system-ports.ts'
import type { Db, Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { chooseTimeoutMs } from './choose.ts'
import type { Deployment } from './deployment.ts'
import { newerHas } from './leave-to-newer.ts'
import { offerEvents, type OfferedPage } from './offer-events.ts'
import { decide, routeChosen, routingConcurrency, type RoutingParts } from './route-chosen.ts'

/** The code of a job in a caller's process. */
export interface CallerCode {
  deployment: Deployment
  job: string
  ports: Ports
  /** A platform keeps earlier versions running. Processes with another version may be another service of the same deploy. */
  isServerless: boolean
}

/** The caller's transaction or settings may be why a function fails, so that is left to a worker. */
function partsOf({ ports }: CallerCode): Omit<RoutingParts, 'db'> {
  return {
    ports: { ...ports, log: silentLog },
    concurrency: routingConcurrency,
    admit: () => chooseTimeoutMs,
    stopsAtFailure: true,
  }
}

/** Routes a page of a job's events, and returns whether it has got anywhere. Two statements. */
export async function routeForCall(db: Db, code: CallerCode): Promise<boolean> {
  const { deployment, job } = code
  if (deployment.mayBeUndeployed?.() === true) return false
  const routing = deployment.routings!.get(job)!
  // an instance that only serves calls never learns that it was replaced (J5)
  const isReplaced = newerHas(db, deployment, job, sql`${code.isServerless}::boolean`)
  const pages = (await offerEvents(db, [[job, routing]], isReplaced)).jobs[0]?.pages ?? []
  return pages.length > 0 && routeChosen(deployment.jobs.get(job)!, routing, pages, { ...partsOf(code), db })
}

/** Asks `runOptions` about the events that wait, also those above the horizon. In doubt, they may. One statement. */
export async function mayGiveKey(
  on: Executor,
  code: CallerCode,
  dedupeKey: string,
  through: string,
): Promise<boolean> {
  const { deployment, job } = code
  const rows = await runQuery<{ routing: string; page: string }>(
    on,
    sql`select t.routing, p.o_page as page from ${on.tables.jobTriggers} t
      cross join lateral ${qualified(on, 'offer_page')}(t, ${through}::bigint, 1048576::bigint, true) p
      where t.queue_id = (select q.id from ${on.tables.queues} q where q.name = ${job}::text)
        and t.routing is not null and t.retired_at is null and not t.cancels and p.o_page is not null`,
  )
  for (const { routing, page: text } of rows) {
    const page = JSON.parse(text) as OfferedPage
    if (routing !== deployment.routings!.get(job) || page.through < Number(through)) return true
    const decided = await decide(deployment.jobs.get(job)!, page, partsOf(code))
    if (decided.length < page.events.length || decided.some(({ choice }) => choice?.dedupeKey === dedupeKey))
      return true
  }
  return false
}
