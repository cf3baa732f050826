import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from 'millrace/client'
import { changesOf, noteDelivery } from './change-webhook.ts'
import { attemptOnce, persist, type Run } from './run.ts'
import { startChaosReceiver, type ChaosReceiver } from './receiver.ts'
import { stream } from './streams.ts'
import { longestStallMs, webhookProfiles } from './webhook-profiles.ts'

/** The webhooks of a run, and who receives them. */
export interface WebhookLoad {
  receiver: ChaosReceiver
  /** Asks where they stand until all is over. */
  watch(): Promise<void>
  /** Changes URLs and resends events, at least until it is to be quiet. */
  change(): Promise<void>
  /** Whether nothing is left to be delivered. */
  isDone(): Promise<boolean>
  /** Reads what has died, and all receipts, when all is done. */
  readDeliveries(): Promise<void>
}

/** So many changes may follow the trouble. They take about a minute. */
const extraChanges = 300

export async function createWebhookLoad(run: Run, url: string): Promise<WebhookLoad> {
  const { services, history, random, quiet, over } = run
  const { webhooks } = createClient({ url, key: services.rootKey, timeoutMs: 5_000 })
  const receiver = await startChaosReceiver(history, random)
  const ids = new Map<string, string>()
  const changes: (() => Promise<void>)[] = []
  for (const profile of webhookProfiles) {
    const { name, ordering, maxAttempts, timeoutMs, broken, isChanged = false } = profile
    const { id, secret } = await webhooks.create({
      ...{ stream, ordering, maxAttempts, timeoutMs, url: receiver.urlOf(profile) },
      ...{ from: 'start', jitterPercent: 0, scheduleMs: [0, 50, 100, 500, 1_000, 2_000] },
    })
    receiver.expect(profile, secret)
    ids.set(name, id)
    const answersInTime = timeoutMs > longestStallMs
    history.webhooks.push({ webhook: name, stream, ordering, maxAttempts, broken, answersInTime, isChanged })
    if (isChanged)
      changes.push(changesOf(webhooks, { name, id, url: receiver.urlOf(profile) }, history, random))
  }
  return {
    receiver,
    async watch() {
      while (!over.aborted) {
        for (const [webhook, id] of ids) {
          const seen = await attemptOnce(run, 'get webhook', () => webhooks.get(id))
          if (seen !== undefined) history.positions.push({ webhook, offset: seen.offset })
        }
        await delay(200)
      }
    },
    async change() {
      // a frozen forwarder can hold the webhook for all of a short run, so this goes on until something was resent
      const isEnough = (): boolean => history.deliveriesSeen.some(({ isResent }) => isResent)
      for (let left = extraChanges; !quiet.aborted || (!isEnough() && left-- > 0);) {
        await attemptOnce(run, 'change a webhook', random.pick(changes))
        await delay(random.whole(100, 300))
      }
    },
    async isDone() {
      const seen = await Promise.all(
        [...ids.values()].map((id) => persist(run, 'get webhook', () => webhooks.get(id))),
      )
      return seen.every(({ lag, retrying, blocked }) => lag + retrying + blocked === 0)
    },
    async readDeliveries() {
      const eventAt = new Map(history.published.map(({ offset, event }) => [offset, event]))
      for (const [webhook, id] of ids) {
        let cursor: number | undefined
        do {
          const page = await persist(run, 'deliveries', () => webhooks.deliveries(id, { limit: 100, cursor }))
          for (const delivery of page.deliveries) {
            noteDelivery(history, webhook, delivery)
            if (delivery.state === 'dead')
              history.deadEvents.push({ webhook, event: eventAt.get(delivery.offset)! })
          }
          cursor = page.next ?? undefined
        } while (cursor !== undefined)
      }
    },
  }
}
