import type { ChaosReport } from './chaos.ts'
import { groupBy } from './check/group-by.ts'

const shownPerGuarantee = 5

/** A run in a few lines: what happened, and which promises were broken. */
export function summaryOf({ history, violations, runs }: ChaosReport): string {
  const { failures, published, attempts, sent, claims, settles, locks, transactions, deadEvents } = history
  const kinds = groupBy(failures, ({ what, how }) => `${what.replace(/ \d+$/, '')} ${how}`)
  const successes = attempts.filter(({ ok }) => ok)
  const delivered = new Set(successes.map(({ webhook, event }) => `${webhook} ${event}`)).size
  const finished =
    settles.filter(({ action, held }) => action === 'ack' && held === true).length +
    new Set(history.jobs.filter(({ ok }) => ok).map(({ message }) => message)).size
  const last = new Map(history.deliveriesSeen.map((one) => [`${one.webhook} ${one.offset}`, one.receipts]))
  const receipts = [...last.values()].flat()
  const retries = history.deliveriesSeen.filter(({ isResent }) => isResent).length
  const lines = [
    `failures    ${[...kinds].map(([kind, own]) => `${kind} ${own.length} times`).join(', ')}`,
    `events      ${published.length} published, ${delivered} delivered to ${history.webhooks.length} webhooks in ${attempts.length} requests`,
    `            ${successes.length - delivered} repeats after a success, ${deadEvents.length} dead letters`,
    `receipts    ${receipts.length} from ${new Set(receipts.map(({ url }) => url)).size} URLs, ${retries} retries of delivered events`,
    `messages    ${sent.length} sent, ${claims.length + history.jobs.length} claims, ${finished} finished, ${history.deadMessages.length} dead letters`,
    ...(runs === undefined ? [] : [`runs        ${runs}`]),
    `others      ${transactions.length} transactions, ${locks.length} holders of a lock`,
    `silences    ${history.silences.length}, each after a short round of writes`,
    `violations  ${violations.length}`,
  ]
  for (const [guarantee, own] of groupBy(violations, (one) => one.guarantee)) {
    for (const { what } of own.slice(0, shownPerGuarantee)) lines.push(`  ✗ ${guarantee}  ${what}`)
    if (own.length > shownPerGuarantee)
      lines.push(`    … and ${own.length - shownPerGuarantee} more of ${guarantee}`)
  }
  return lines.join('\n')
}
