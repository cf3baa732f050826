import type { History } from '../history.ts'
import { deliveredAt, type Deliveries } from './deliveries-of.ts'
import { groupBy } from './group-by.ts'

/** W5: who lost its lease neither moves a webhook back nor gives up what another has delivered. */
export function checkPositions({ positions, webhooks }: History): string[] {
  const faults: string[] = []
  for (const [webhook, own] of groupBy(positions, (one) => one.webhook)) {
    if (webhooks.some((facts) => facts.webhook === webhook && facts.isChanged)) continue
    for (const [index, { offset }] of own.entries()) {
      const before = own[index - 1]?.offset ?? 0
      if (offset < before) faults.push(`${webhook} went back from ${before} to ${offset}`)
    }
  }
  return faults
}

export function checkDeadLetters({ facts, attempts, dead }: Deliveries): string[] {
  if (!facts.answersInTime) return []
  return [...dead]
    .filter((event) => deliveredAt(attempts.get(event)) < Infinity)
    .map((event) => `event ${event} ended as a dead letter, though it had been delivered`)
}
