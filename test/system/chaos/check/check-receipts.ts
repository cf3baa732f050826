import type { Attempt, DeliverySeen, History } from '../history.ts'
import type { Deliveries } from './deliveries-of.ts'
import { groupBy } from './group-by.ts'

/** W26: what counts as delivered has a receipt, a resend adds one, and each receipt has a request of its own. */
export function checkReceipts(
  { facts, events, attempts, dead }: Deliveries,
  { deliveriesSeen, earlierSenders }: History,
): string[] {
  const own = deliveriesSeen.filter(({ webhook }) => webhook === facts.webhook)
  const seenOf = groupBy(own, ({ offset }) => offset)
  return events.flatMap(({ event, offset }) => {
    const seen = seenOf.get(offset) ?? []
    const successes = (attempts.get(event) ?? []).filter(({ ok }) => ok)
    const faults = seen.flatMap((one) => falseReceipts(one, successes))
    if (successes.length > 0 && !dead.has(event) && seen.at(-1)?.isDelivered !== true)
      faults.push('has arrived, but does not count as delivered')
    if (!successes.some(({ sender }) => earlierSenders.includes(sender)))
      faults.push(...missingReceipts(seen))
    return [...new Set(faults)].map((fault) => `event ${event} ${fault}`)
  })
}

function falseReceipts({ receipts }: DeliverySeen, successes: readonly Attempt[]): string[] {
  const unused = [...successes]
  return receipts.flatMap(({ url, status }) => {
    const index = unused.findIndex((one) => one.url === url && one.status === status)
    if (index < 0) return `has a receipt of ${status} from ${url}, for which there is no request`
    unused.splice(index, 1)
    return []
  })
}

function missingReceipts(seen: readonly DeliverySeen[]): string[] {
  const atTheEnd = seen.at(-1)?.receipts.length ?? 0
  return seen.flatMap(({ isDelivered, isResent, receipts }) => {
    if (isDelivered && receipts.length === 0) return 'counts as delivered, but has no receipt'
    return isResent && atTheEnd <= receipts.length ? 'was resent, but got no further receipt' : []
  })
}
