import type { History, Violation } from '../history.ts'
import {
  checkDelivered,
  checkIsolation,
  checkOrder,
  checkSameBytes,
  unexplainedRepeats,
  type Repeat,
} from './check-delivery.ts'
import { checkJobs } from './check-jobs.ts'
import { checkLocks } from './check-locks.ts'
import { checkLeases, checkMessages } from './check-messages.ts'
import { checkReads } from './check-reads.ts'
import { checkReceipts } from './check-receipts.ts'
import { checkSilence } from './check-silence.ts'
import { checkDeadLetters, checkPositions } from './check-stale-workers.ts'
import { deliveriesOf, type Deliveries } from './deliveries-of.ts'

/** Holds a history against docs/reference/guarantees.md. Nothing: all promises were kept. */
export function checkHistory(history: History): Violation[] {
  return [
    ...broken('S1', checkReads(history)),
    ...broken('N6', history.silences.flatMap(checkSilence)),
    ...broken('W1', [...new Set(history.backlogChecks.flat())]),
    ...broken('W2', checkSameBytes(history.attempts)),
    ...broken('W5', checkPositions(history)),
    ...history.webhooks.flatMap((facts) => checkWebhook(history, deliveriesOf(history, facts))),
    ...broken('Q1', checkLeases(history)),
    ...broken('Q1', checkJobs(history)),
    ...broken('Q2', checkMessages(history)),
    ...broken('Q3', checkTransactions(history)),
    ...broken('Q4', checkLocks(history)),
    ...broken('errors.md', checkRefusals(history)),
  ]
}

function broken(guarantee: string, faults: string[]): Violation[] {
  return faults.map((what) => ({ guarantee, what }))
}

function checkWebhook(history: History, deliveries: Deliveries): Violation[] {
  const { webhook } = deliveries.facts
  const of = (faults: string[]): string[] => faults.map((what) => `${webhook}: ${what}`)
  const repeats = unexplainedRepeats(deliveries, history.failures)
  return [
    ...broken('W1', of(checkDelivered(deliveries))),
    ...broken('W1', of(repeats.filter(({ stale }) => !stale).map(tellRepeat))),
    ...broken('W3', of(checkOrder(deliveries))),
    ...broken('W4', of(checkIsolation(deliveries, history.healedAt))),
    ...broken('W5', of(repeats.filter(({ stale }) => stale).map(tellRepeat))),
    ...broken('W5', of(checkDeadLetters(deliveries))),
    ...broken('W26', of(checkReceipts(deliveries, history))),
  ]
}

function tellRepeat({ attempt, success, stale }: Repeat): string {
  const laterMs = Math.round(attempt.begun - success.ended)
  const why = stale ? 'on a lease that it had lost' : 'though nothing had failed'
  const by = attempt.sender === success.sender ? attempt.sender : `${attempt.sender}, not ${success.sender}`
  return `event ${attempt.event} was sent again ${laterMs} ms after its success, by ${by}, ${why}`
}

/** Q3: what is written in one transaction is there together, or not at all. */
function checkTransactions({ transactions }: History): string[] {
  return transactions
    .filter(({ row, event, message }) => row !== event || row !== message)
    .map(({ number, ...there }) => `of transaction ${number} only a part is there: ${JSON.stringify(there)}`)
}

/** An error says whether the same call may succeed later. */
function checkRefusals({ refusals }: History): string[] {
  return refusals.map(({ call, code }) => `${call} was answered ${code}, which says not to try again`)
}
