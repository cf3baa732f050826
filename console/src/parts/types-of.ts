import type { EventType, Webhook } from '../api.ts'

/** The described types that a webhook takes. */
export function typesOf({ types }: Webhook, catalogue: EventType[] = []): EventType[] {
  return catalogue.filter(({ type }) =>
    (types ?? ['*']).some((one) => (one.endsWith('*') ? type.startsWith(one.slice(0, -1)) : type === one)),
  )
}
