import type { Attempt, Failure } from '../history.ts'
import { deliveredAt, type Deliveries } from './deliveries-of.ts'

/** W1: every event was delivered, or died. */
export function checkDelivered({ events, attempts, dead }: Deliveries): string[] {
  return events
    .filter(({ event }) => deliveredAt(attempts.get(event)) === Infinity && !dead.has(event))
    .map(({ event }) => `event ${event} was neither delivered nor is it a dead letter`)
}

/** W2: all attempts of an event have one id and one body, which no other event has, and are signed. */
export function checkSameBytes(attempts: readonly Attempt[]): string[] {
  const faults = attempts
    .filter(({ genuine }) => !genuine)
    .map(({ event }) => `event ${event} came with a signature that does not fit`)
  const firstOf = new Map<number, Attempt>()
  const eventOf = new Map<string, number>()
  for (const attempt of attempts) {
    const { event, id, body } = attempt
    const first = firstOf.get(event) ?? attempt
    firstOf.set(event, first)
    if (first.id !== id) faults.push(`event ${event} came as ${first.id} and as ${id}`)
    if (first.body !== body) faults.push(`event ${event} came with two bodies`)
    const owner = eventOf.get(id) ?? event
    eventOf.set(id, owner)
    if (owner !== event) faults.push(`events ${owner} and ${event} came under one id, ${id}`)
  }
  return faults
}

/** W3: an attempt begins only when all that comes before it in its unit was delivered or died. */
export function checkOrder({ facts, events, attempts }: Deliveries): string[] {
  const faults: string[] = []
  const last = new Map<string | null, { event: number; throughAt: number }>()
  for (const { event, key } of events) {
    const unit = facts.ordering === 'stream' ? '' : key
    if (unit === null) continue
    const before = last.get(unit)
    const own = attempts.get(event) ?? []
    if (before !== undefined && own.some(({ begun }) => begun < before.throughAt))
      faults.push(`event ${event} was sent before event ${before.event} was through`)
    const throughAt = Math.min(deliveredAt(own), diedAt(own, facts.maxAttempts))
    if (throughAt > (before?.throughAt ?? 0)) last.set(unit, { event, throughAt })
  }
  return faults
}

/** The last attempt that it may have had; more can have been seen than were counted, but not fewer. */
function diedAt(attempts: readonly Attempt[], maxAttempts: number): number {
  const ends = attempts.filter(({ ok }) => !ok).map(({ ended }) => ended)
  return ends.toSorted((a, b) => a - b)[maxAttempts - 1] ?? Infinity
}

/** W4: what was not broken was delivered while the rest still was. */
export function checkIsolation(deliveries: Deliveries, healedAt: number): string[] {
  return notBroken(deliveries)
    .filter(({ delivered }) => delivered > healedAt && delivered < Infinity)
    .map(({ event }) => `event ${event} was held up by what was broken elsewhere`)
}

/** Whether everything that is not broken is through, as far as receivers have seen. */
export function isThrough(deliveries: Deliveries): boolean {
  const { attempts, facts } = deliveries
  return notBroken(deliveries).every(
    ({ event, delivered }) =>
      Math.min(delivered, diedAt(attempts.get(event) ?? [], facts.maxAttempts)) < Infinity,
  )
}

function notBroken({ facts, events, attempts }: Deliveries): { event: number; delivered: number }[] {
  const { broken } = facts
  if (broken === 'all') return []
  return events
    .filter(({ key }) => key === null || !broken.includes(key))
    .map(({ event }) => ({ event, delivered: deliveredAt(attempts.get(event)) }))
}

/** What was delivered is sent again only if its sender, or the database, failed before that was written down. */
export function unexplainedRepeats({ facts, attempts }: Deliveries, failures: readonly Failure[]): Repeat[] {
  if (!facts.answersInTime || facts.isChanged) return []
  return [...attempts.values()].flatMap((own) =>
    own.flatMap((attempt, index) => {
      const success = own.slice(0, index).findLast(({ ok }) => ok)
      if (success === undefined) return []
      // if the success was, its sender had lost the lease by then, and could not write it down
      if (wasOnItsWay(attempt, failures) || wasOnItsWay(success, failures)) return []
      if (failures.some((failure) => explains(failure, success, attempt))) return []
      return [{ attempt, success, stale: wasFrozen(attempt.sender, success, failures) }]
    }),
  )
}

/** An event that went out again after its success. */
export interface Repeat {
  attempt: Attempt
  success: Attempt
  /** Its sender had stood still meanwhile, so that it had lost its lease. */
  stale: boolean
}

/** Connections are made again, and outcomes written, within this time after the database is back. */
const recoveryMs = 3_000

function explains({ what, from, until }: Failure, success: Attempt, repeat: Attempt): boolean {
  if (from > repeat.begun) return false
  if (what === success.sender) return until >= success.begun
  return (what === 'postgres' || what === 'machine') && until + recoveryMs >= success.begun
}

/** Its sender stood still after it had begun to send: nobody can call that back. */
function wasOnItsWay({ sender, signed, begun }: Attempt, failures: readonly Failure[]): boolean {
  return failures.some(
    ({ what, how, from }) => what === sender && how === 'frozen' && signed <= from && from <= begun,
  )
}

function wasFrozen(sender: string, success: Attempt, failures: readonly Failure[]): boolean {
  return failures.some(
    ({ what, how, from, until }) =>
      what === sender && how === 'frozen' && from <= success.ended && until >= success.begun,
  )
}
