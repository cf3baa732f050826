import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { setAside } from '../../postgres/db/set-aside.ts'
import { isRefusal } from '../../base/errors/is-refusal.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import { withEscapes } from '../../postgres/db/with-escapes.ts'
import { tenantHeader } from '../queues/run-headers.ts'
import { chooseCancelKey, chooseOptions, type CallParts, type Choice } from './choose.ts'
import { eventOf, type OfferedEvent } from './event-of.ts'
import type { LocalJob } from './local-job.ts'
import type { OfferedPage } from './offer-events.ts'

/** What a process or a drain gives to {@link routeChosen}. */
export interface RoutingParts extends Omit<CallParts, 'timeoutMs'> {
  db: Db
  /** How many calls of a function may be under way. */
  concurrency: number
  /** The time for a call that starts now; null: none may start. */
  admit(): number | null
  /** Leaves an event that a function fails for, and the later ones, to another router. */
  stopsAtFailure?: true
}

/** A page for drizzle/functions/jobs/route_chosen.sql. */
interface ChosenPage extends Omit<OfferedPage, 'events'> {
  /** The events after `through` that are done. */
  ahead: number[]
  /** In order, and without the events that are skipped. */
  choices: (Choice & { offset: number })[]
}

interface Decided {
  event: OfferedEvent
  choice: Choice | null
  /** Why its run fails. */
  error: unknown
}

type FailedChoice = Pick<OfferedPage, 'streamId'> & Omit<Decided, 'choice'>

/** How many calls of a function are under way, unless connections are scarce. */
export const routingConcurrency = 10
/** After this time, what was chosen is saved, so that runs don't wait for a whole page of slow calls. */
const pageMs = 1_000

/** Calls a job's functions for the events that were offered, and saves the result. Returns whether it has got anywhere. One statement. */
export async function routeChosen(
  job: LocalJob,
  routing: string,
  pages: readonly OfferedPage[],
  parts: RoutingParts,
): Promise<boolean> {
  let hasMoved = false
  const chosen: ChosenPage[] = []
  const failures: FailedChoice[] = []
  for (const page of pages) {
    const decided = await decide(job, page, parts)
    chosen.push(chosenPage(page, decided))
    hasMoved ||= decided.length > 0
    for (const { event, error } of decided)
      if (error !== undefined && !page.cancels) failures.push({ streamId: page.streamId, event, error })
    // no run may pass a cancellation
    if (page.cancels && decided.length < page.events.length) break
  }
  const { db } = parts
  await withEscapes(async (escape) => {
    const json = JSON.stringify(chosen, (name, value: unknown) =>
      name === 'error' || name === 'unreadable' ? value && escape.text(value as string) : value,
    )
    const route = sql`${qualified(db, 'route_chosen')}(${job.name}::text, ${routing}::text, ${json}::text::jsonb)`
    if (failures.length > 0 && job.reportFailure !== undefined)
      await routeAndReport(job, route, failures, parts)
    else await runQuery(db, sql`select 1 from ${route}`)
  })
  return hasMoved
}

/** The pause after `routeChosen` has failed. It grows while Postgres refuses the job's runs (D6). */
export async function routingPauseMs(db: Db, job: string, error: unknown, leastMs: number): Promise<number> {
  return Math.max(leastMs, isRefusal(error) ? await setAside(db, 'choices', job, error).catch(() => 0) : 0)
}

/** Shows `around` the runs that have failed here (R22). Later events wait for it as long as for a call of `runOptions`. */
async function routeAndReport(
  { name, reportFailure }: LocalJob,
  route: SQL,
  failures: FailedChoice[],
  parts: RoutingParts,
): Promise<void> {
  const { db, ports } = parts
  const events = JSON.stringify(failures.map(({ streamId, event: { offset } }) => ({ streamId, offset })))
  const [row] = await runQuery<{ runs: string }>(
    db,
    sql`select ${qualified(db, 'failed_choices')}(${name}::text, ${events}::text::jsonb)::text as runs from ${route}`,
  )
  const reports = (JSON.parse(row!.runs) as [number, number, number][]).map(([streamId, offset, id]) => {
    const { event, error } = failures.find((one) => one.streamId === streamId && one.event.offset === offset)!
    const headers = event.tenant === null ? null : { [tenantHeader]: event.tenant }
    return reportFailure!({ id, headers, dataText: JSON.stringify(event.data), attempt: 1 }, error, true)
  })
  await endsWithin(ports.clock, parts.admit() ?? 1, Promise.all(reports))
}

/** Returns the decisions for the first events, as far as it has got. */
export async function decide(
  job: LocalJob,
  { cancels, events }: Pick<OfferedPage, 'cancels' | 'events'>,
  parts: Omit<RoutingParts, 'db'>,
): Promise<Decided[]> {
  const { ports, onPromise } = parts
  const choose = cancels ? chooseCancelKey : chooseOptions
  const endAt = ports.clock.now() + pageMs
  const decided: Decided[] = []
  let next = 0
  async function takeTurns(): Promise<void> {
    while (next < events.length && (next === 0 || ports.clock.now() < endAt)) {
      const timeoutMs = parts.admit()
      if (timeoutMs === null) return
      const place = next++
      const [[, type, key], headers, data] = events[place]!
      const event = { ...eventOf({ type, key, headers })!, data }
      let error: unknown
      const onFailure = (thrown: unknown): void => void (error = thrown)
      const choice = await choose(job, event, { ports, timeoutMs, onPromise, onFailure })
      decided[place] = { event, choice, error }
    }
  }
  await Promise.all(Array.from({ length: Math.min(parts.concurrency, events.length) }, takeTurns))
  const failedAt = decided.findIndex(({ choice, error }) => (error ?? choice?.unreadable) !== undefined)
  return parts.stopsAtFailure && failedAt >= 0 ? decided.slice(0, failedAt) : decided
}

function chosenPage({ events, ...page }: OfferedPage, decided: readonly Decided[]): ChosenPage {
  const through = Math.min(page.through, ...events.slice(decided.length).map(([[offset]]) => offset - 1))
  const done = withoutOvertaking(
    decided.toSorted((one, other) => one.event.offset - other.event.offset),
    through,
  )
  return {
    ...{ ...page, through },
    ahead: done.map(({ event }) => event.offset).filter((offset) => offset > through),
    choices: done.flatMap(({ event, choice }) =>
      choice === null ? [] : { ...choice, offset: event.offset },
    ),
  }
}

/**
 * The database has only compared the keys of the events. So if a run that goes ahead has got a key that another tenant
 * uses here, it waits for its turn, and so do the later ones of its tenant.
 */
function withoutOvertaking(decided: Decided[], through: number): Decided[] {
  if ((decided.at(-1)?.event.offset ?? 0) <= through) return decided
  const tenantsOf = new Map<string | undefined, Set<string | null>>()
  for (const { event, choice } of decided)
    if (choice?.key !== undefined)
      tenantsOf.set(choice.key, (tenantsOf.get(choice.key) ?? new Set()).add(event.tenant))
  const waiting = new Set<string | null>()
  return decided.filter(({ event, choice }) => {
    if (event.offset <= through) return true
    if ((tenantsOf.get(choice?.key)?.size ?? 0) > 1) waiting.add(event.tenant)
    return !waiting.has(event.tenant)
  })
}
