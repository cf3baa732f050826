// Finds first attempts that have waited without a reason. It only uses what the endpoint has seen, and which events died.
import { isSuccess, unitOf, type Exchange, type History } from './history.ts'
import { timeoutMs } from './play.ts'
import { minute, second } from './troubles.ts'

type Span = [from: number, until: number]

/** The wait of an event's first attempt. */
export interface Wait {
  event: number
  /** When the event was published, or the one before it in its key was done. */
  from: number
  until: number
  /** The part of the wait that no rule explains. */
  unexplainedMs: number
  /** A slowdown has ended during the wait, or in the minute before it. */
  followsSlowdown: boolean
}

const refusalsInRun = 24
const eventsInWindow = 1_024
/** A worker needs a few round trips to use a place that has become free. */
const reactionMs = 300

/** @param places how many requests the webhook can count on having open */
export function waitsOf(history: History, places: number): Wait[] {
  const { endpoint, exchanges, dead, endedAt } = history
  const last = new Map(exchanges.map((one) => [one.event, one]))
  const deaths = new Set([...dead].flatMap((event) => last.get(event) ?? []))
  const slowdowns = merge(slowdownsOf(exchanges))
  const pauses = [...deaths].filter(hasRetryAfter).map(({ ended }): Span => [ended, ended + minute])
  const explained = merge([...slowdowns, ...pauses, ...timesAtLimit(exchanges, deaths, places)])
  const firstAt = new Map(exchanges.filter(isFirst).map(({ event, begun }) => [event, begun]))
  const freeAt = new Map<string | null, number>()
  // a worker only reads so far ahead of the events that it has sent
  const sentAt = [...firstAt.values()]
  const published = [...endpoint.events.keys()].toSorted(
    (a, b) => endpoint.events[a]!.at - endpoint.events[b]!.at,
  )
  const readAt = new Map(published.map((event, place) => [event, sentAt[place - eventsInWindow] ?? 0]))
  return endpoint.events.flatMap(({ at }, event) => {
    const unit = unitOf(endpoint, event)
    const [from, until] = [
      Math.max(at, freeAt.get(unit) ?? 0, readAt.get(event)!),
      firstAt.get(event) ?? endedAt,
    ]
    const final = last.get(event)
    const isDone = final !== undefined && (isSuccess(final) || deaths.has(final))
    if (unit !== null) freeAt.set(unit, isDone ? final.ended : Infinity)
    if (from >= until) return []
    const unexplainedMs = until - from - overlapMs(explained, [from, until])
    return {
      event,
      from,
      until,
      unexplainedMs,
      followsSlowdown: overlapMs(slowdowns, [from - minute, until]) > 0,
    }
  })
}

function isFirst({ count }: Exchange): boolean {
  return count === 1
}

function hasRetryAfter({ response }: Exchange): boolean {
  return response.headers?.['retry-after'] !== undefined
}

/** The minute after each run of refused first attempts (W19). Refusals overtake successes, so a run counts in either order. */
function slowdownsOf(exchanges: Exchange[]): Span[] {
  const firsts = exchanges.filter(isFirst)
  return [firsts, firsts.toSorted((a, b) => a.ended - b.ended)].flatMap((ordered) => {
    let run = 0
    return ordered.flatMap((one): Span[] => {
      if (isSuccess(one)) run = 0
      const isRefusal = one.response.status === 429 || (one.response.status === 503 && hasRetryAfter(one))
      return isRefusal && ++run >= refusalsInRun ? [[one.ended, one.ended + minute]] : []
    })
  })
}

/** The times in which the webhook may send nothing more, by its concurrency or by a limit of W4. */
function timesAtLimit(exchanges: Exchange[], deaths: Set<Exchange>, places: number): Span[] {
  const steps = exchanges
    .flatMap((one) => [
      { at: one.begun, step: 'begins', one },
      ...(one.ended > one.begun + second ? [{ at: one.begun + second, step: 'is slow', one }] : []),
      { at: one.ended, step: 'ends', one },
    ])
    .toSorted((a, b) => a.at - b.at)
  const [open, hanging, failing] = [new Set<Exchange>(), new Set<Exchange>(), new Set<number>()]
  let [failuresInRow, respondedAt] = [0, -Infinity]
  return steps.flatMap(({ at, step, one }, n): Span[] => {
    if (step === 'begins') open.add(one)
    else if (step === 'is slow') {
      if (respondedAt <= one.begun) hanging.add(one)
    } else {
      open.delete(one)
      hanging.delete(one)
      const isTimeout = one.response.afterMs! >= timeoutMs
      if (!isTimeout) respondedAt = at
      failuresInRow = isSuccess(one) ? 0 : failuresInRow + (isTimeout ? 10 : 1)
      if (isSuccess(one) || deaths.has(one)) failing.delete(one.event)
      else failing.add(one.event)
    }
    const limit = Math.min(places, hanging.size > 0 ? 2 : Infinity, failuresInRow >= 10 ? 1 : Infinity)
    const isAtLimit = open.size >= limit || failing.size + open.size >= 1_000
    return isAtLimit ? [[at, (steps[n + 1]?.at ?? Infinity) + reactionMs]] : []
  })
}

function merge(spans: Span[]): Span[] {
  const merged: Span[] = []
  for (const [from, until] of spans.toSorted(([a], [b]) => a - b)) {
    const last = merged.at(-1)
    if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], until)
    else merged.push([from, until])
  }
  return merged
}

function overlapMs(spans: Span[], [from, until]: Span): number {
  return spans.reduce((sum, span) => sum + Math.max(0, Math.min(until, span[1]) - Math.max(from, span[0])), 0)
}
