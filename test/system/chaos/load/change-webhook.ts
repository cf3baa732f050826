import { isMillraceError } from 'millrace/errors'
import type { WebhookDelivery } from '../../../../src/base/api/delivery.ts'
import type { Random } from '../../../support/random.ts'
import type { DeliverySeen, History } from '../history.ts'

/** What the HTTP client and the library have in common. */
interface Webhooks {
  get(id: string): Promise<{ offset: number }>
  deliveries(
    id: string,
    range: { state: 'delivered'; limit: number },
  ): Promise<{ deliveries: WebhookDelivery[] }>
  update(id: string, change: { url: string }): Promise<unknown>
  retry(id: string, offset: number): Promise<unknown>
  seek(id: string, place: { offset: number }): Promise<unknown>
  stopResend(id: string): Promise<unknown>
}

/** A webhook whose URL is changed, and whose events are resent. */
export interface ChangedWebhook {
  name: string
  id: string
  /** Its receiver also takes all paths below this. */
  url: string
}

/**
 * Returns a function that makes the next change: a new URL, a retry of a delivered event, a seek back, or the stop of a resend.
 * Before each change, it writes down the receipts of the newest events.
 */
export function changesOf(
  webhooks: Webhooks,
  { name, id, url }: ChangedWebhook,
  history: History,
  random: Random,
): () => Promise<void> {
  let turn = 0
  const move = (): Promise<unknown> => webhooks.update(id, { url: `${url}${turn}` })
  async function retry(offset: number, seen: DeliverySeen): Promise<void> {
    try {
      await webhooks.retry(id, offset)
      seen.isResent = true
    } catch (error) {
      // a crash of Postgres, or a seek whose call had timed out, has made the event wait again
      if (!isMillraceError(error) || error.code !== 'CONFLICT') throw error
    }
  }
  async function seekBack(offset: number): Promise<unknown> {
    return webhooks.seek(id, { offset: Math.min(offset - 1, (await webhooks.get(id)).offset) })
  }
  const changes = [move, seekBack, move, retry, seekBack, () => webhooks.stopResend(id), retry]
  return async () => {
    const { deliveries } = await webhooks.deliveries(id, { state: 'delivered', limit: 5 })
    if (deliveries.length === 0) return
    const seen = deliveries.map((delivery) => noteDelivery(history, name, delivery))
    const chosen = random.whole(0, deliveries.length - 1)
    await changes[turn++ % changes.length]!(deliveries[chosen]!.offset, seen[chosen]!)
  }
}

/** Writes down what Millrace says about an event at a webhook. */
export function noteDelivery(
  history: History,
  webhook: string,
  { offset, state, receipts }: WebhookDelivery,
): DeliverySeen {
  const seen = { webhook, offset, isDelivered: state === 'delivered', isResent: false, receipts }
  history.deliveriesSeen.push(seen)
  return seen
}
