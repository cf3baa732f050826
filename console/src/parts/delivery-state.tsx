import type { Delivery } from '../api.ts'
import { Status, type Tone } from './status.tsx'

/** What became of an event at a webhook, in a word. */
export const deliveryStates: Record<Delivery['state'], [Tone, string]> = {
  delivered: ['good', 'Delivered'],
  waiting: ['off', 'In line'],
  retrying: ['warn', 'Retrying'],
  dead: ['bad', 'Given up'],
  skipped: ['off', 'Skipped'],
}

export function DeliveryState({ state }: Pick<Delivery, 'state'>) {
  const [tone, words] = deliveryStates[state]
  return <Status tone={tone}>{words}</Status>
}
