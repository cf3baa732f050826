import type { EventType, Webhook } from '../api.ts'

/** The described types that a webhook takes. */
export function typesOf(webhook: Webhook, catalogue: EventType[] = []): EventType[] {
  return catalogue.filter(({ type }) => takesType(webhook, type))
}

export function takesType({ types }: Webhook, type: string): boolean {
  return (types ?? ['*']).some((one) =>
    one.endsWith('*') ? type.startsWith(one.slice(0, -1)) : type === one,
  )
}
