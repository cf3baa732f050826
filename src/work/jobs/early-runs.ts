// How a call by dedupe key finds a run (R26) without deciding for other code (J5): see drizzle/functions/jobs/start_early.sql.
import { sql } from 'drizzle-orm'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db, Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { tenantHeader } from '../queues/run-headers.ts'
import type { KeyQuestion } from '../steps/await-routing.ts'
import type { Choice } from './choose.ts'
import type { OfferedPage } from './offer-events.ts'
import { decide } from './route-chosen.ts'
import { isNotLive, partsOf, type CallerCode } from './route-for-call.ts'

interface Waiting {
  streamId: number
  cancels: boolean
  /** The caller's transaction has published it. */
  isOwn: boolean
  event: OfferedPage['events'][number]
}

/** See drizzle/functions/jobs/offer_waiting.sql. */
interface WaitingPage {
  /** By stream. The caller's transaction doesn't hold them back. */
  horizons: Record<number, number>
  more: boolean
  events: Waiting[]
}

/** What the caller's `runOptions` gives to an event. */
interface EarlyChoice extends Choice {
  streamId: number
  offset: number
  tenant: string | undefined
  /** The offset of the last waiting event before it that cancels the runs with its key. */
  cancelledAt: number | undefined
  /** An open transaction may still commit an earlier event. */
  isHeld: boolean
}

interface Asked {
  /** Without the events that are skipped. */
  choices: EarlyChoice[]
  /** The caller's own events, which no function was asked about. */
  own: Waiting[]
  /** It ends before an event that this code can't decide on. */
  isCutOff: boolean
  /** This code wants nothing from the events that wait up to this offset. */
  skippedThrough?: number
}

const pageSize = 1_000

/** Creates early runs for the next events that aren't skipped, and returns whether there were any. Two statements, or more. */
export async function startEarly(db: Db, code: CallerCode): Promise<boolean> {
  const pages = askInPages(db, code, String(Number.MAX_SAFE_INTEGER), () => false)
  for await (const { choices, skippedThrough } of pages) {
    // only here, because a caller's transaction may have an older snapshot
    if (skippedThrough !== undefined) code.skippedThrough.set(code.job, skippedThrough)
    const ready = choices.filter(({ isHeld }) => !isHeld)
    if (ready.length > 0) return save(db, code, ready)
    if (choices.length > 0) break
  }
  return false
}

/**
 * Whether an event that waits may give this key to a run. In doubt, it may. If only the caller's transaction holds that event
 * back, waiting wouldn't help, so it gets an early run.
 *
 * @param db another connection than `on`; undefined: there is none
 */
export async function mayGiveKey(
  on: Executor,
  db: Db | undefined,
  code: CallerCode,
  { dedupeKey, tenant, through, isOver }: KeyQuestion,
): Promise<boolean> {
  const asked: Asked = { choices: [], own: [], isCutOff: false }
  for await (const page of askInPages(on, code, through, isOver)) {
    asked.choices.push(...page.choices)
    asked.own.push(...page.own)
    asked.isCutOff = page.isCutOff
  }
  const last = asked.choices.findLast(
    (choice) => choice.dedupeKey === dedupeKey && (tenant === null || choice.tenant === tenant),
  )
  if (last === undefined) return asked.isCutOff
  if (db === undefined || last.isHeld) return true
  const earlier = asked.choices.filter(({ offset, isHeld }) => offset <= last.offset && !isHeld)
  const inTurn = await withoutOvertaking(code, earlier, asked.own)
  for (let at = 0; at < inTurn.length; at += pageSize) await save(db, code, inTurn.slice(at, at + pageSize))
  return true
}

/** Runs with one key start in the order of their events (J3). Without a function's answer, an event's own key counts. */
async function withoutOvertaking(
  code: CallerCode,
  choices: EarlyChoice[],
  own: Waiting[],
): Promise<EarlyChoice[]> {
  if (choices.every(({ key }) => key === undefined)) return choices
  const starting = own.filter(({ cancels }) => !cancels)
  const answers = await ask(code, starting, false)
  const firstOf = new Map<string | null | undefined, number>()
  for (const waiting of starting.toReversed()) {
    const [[offset, , key]] = waiting.event
    firstOf.set(answers.has(waiting) ? answers.get(waiting)?.key : key, offset)
  }
  return choices.filter(({ key, offset }) => key === undefined || offset < (firstOf.get(key) ?? Infinity))
}

/** Asks the job's functions about the events that wait, in order. One statement for each page. */
async function* askInPages(
  on: Executor,
  code: CallerCode,
  through: string,
  isOver: () => boolean,
): AsyncGenerator<Asked> {
  const cancelledAt = new Map<string, number>()
  let horizons: WaitingPage['horizons'] | undefined
  let skipsAll = true
  for (let after = code.skippedThrough.get(code.job) ?? 0; ;) {
    const page = isOver() ? null : await offerWaiting(on, code, after, through)
    if (page === null) return yield { choices: [], own: [], isCutOff: true }
    // an event that has committed since the first page may be before `after`
    horizons ??= page.horizons
    const committed = page.events.filter(({ isOwn }) => !isOwn)
    const answers = new Map([...(await ask(code, committed, true)), ...(await ask(code, committed, false))])
    const asked: Asked = { choices: [], own: page.events.filter(({ isOwn }) => isOwn), isCutOff: false }
    for (const waiting of committed) {
      const choice = answers.get(waiting)
      if (choice === undefined) return yield { ...asked, isCutOff: true }
      const { streamId, cancels, event } = waiting
      const [[offset], headers] = event
      skipsAll &&= choice === null && Object.values(horizons).every((horizon) => offset <= horizon)
      if (skipsAll) asked.skippedThrough = offset
      if (choice === null) continue
      const tenant = headers[tenantHeader]
      const place = JSON.stringify([tenant, choice.key])
      const isHeld = offset > (horizons[streamId] ?? 0)
      if (cancels) cancelledAt.set(place, offset)
      else
        asked.choices.push({
          ...choice,
          streamId,
          offset,
          tenant,
          isHeld,
          cancelledAt: cancelledAt.get(place),
        })
    }
    yield asked
    if (!page.more) return
    after = page.events.at(-1)!.event[0][0]
  }
}

/** The answers of `cancelKey` or of `runOptions` for their events, as far as the function has got. */
async function ask(code: CallerCode, all: Waiting[], cancels: boolean): Promise<Map<Waiting, Choice | null>> {
  const waiting = all.filter((one) => one.cancels === cancels)
  const page = { cancels, events: waiting.map(({ event }) => event) }
  const decided = await decide(code.deployment.jobs.get(code.job)!, page, partsOf(code))
  return new Map(decided.map(({ choice }, at) => [waiting[at]!, choice]))
}

async function offerWaiting(
  on: Executor,
  { deployment, job }: CallerCode,
  after: number,
  through: string,
): Promise<WaitingPage | null> {
  const [row] = await runQuery<{ page: string | null }>(
    on,
    sql`select ${qualified(on, 'offer_waiting')}(${job}::text, ${deployment.routings!.get(job)}::text, ${after}::bigint,
      ${through}::bigint) as page`,
  )
  return JSON.parse(row!.page ?? 'null') as WaitingPage | null
}

/** Returns false if this code isn't live. */
async function save(db: Db, code: CallerCode, choices: EarlyChoice[]): Promise<boolean> {
  const { deployment, job } = code
  const rows = await runQuery(
    db,
    sql`select ${qualified(db, 'start_early')}(${job}::text, ${deployment.routings!.get(job)}::text,
        ${JSON.stringify(choices)}::text::jsonb)::text as done
      where ${belongsToEnvironment(db)} and not (${isNotLive(db, code)})`,
  )
  return rows.length > 0
}
