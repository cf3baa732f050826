import type { Webhook } from '../api.ts'

/** A count of a webhook's events: `12`, `10,000+`, or `≤ 12` if its filter may leave some out. */
export function eventAmount(
  count: number,
  { capped, isFiltered = false }: { capped: boolean; isFiltered?: boolean },
  language: string,
): string {
  const amount = count.toLocaleString(language)
  if (capped) return `${amount}+`
  return isFiltered && count > 0 ? `≤ ${amount}` : amount
}

/** The limit depends on the length of the list. If counting has stopped, it has done so at the highest count. */
export function deliveryCount(webhook: Webhook, state: 'retrying' | 'dead', language = 'en'): string {
  const { retrying, blocked, dead, deliveriesCapped } = webhook
  const capped = deliveriesCapped && webhook[state] === Math.max(retrying, blocked, dead)
  return eventAmount(webhook[state], { capped }, language)
}
