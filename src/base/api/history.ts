import { boolean, list, object, oneOf, orNull, text, time, type Fields } from './json-schema.ts'

const kinds = ['key', 'portal', 'login', 'library'] as const
const types = ['webhook.created', 'webhook.updated', 'webhook.deleted'] as const
const states = ['active', 'paused', 'disabled', 'suspended'] as const

/** Who has changed a webhook. */
export interface Actor {
  /** An API key or its session in the console, a portal link, your own login, or a call in your code. */
  kind: (typeof kinds)[number]
  /** A key's name, `root` for the root key, or `user:…` for an agent's user. Null if it has none, or if you may not see it. */
  name: string | null
  /** Its access was limited to the webhook's tenant. */
  isCustomer: boolean
}

/** A change of a webhook. */
export interface HistoryEntry {
  type: (typeof types)[number]
  /** What an update has changed: the names of settings, or `state`, `secret`, `offset`, `suspended` or `expiresAt`. */
  fields: string[]
  by: Actor
  /** What a change of `state` or `suspended` has led to; otherwise null. */
  state: (typeof states)[number] | null
  /** ISO 8601, UTC. */
  at: string
}

const actor = { kind: oneOf(...kinds), name: orNull(text), isCustomer: boolean } satisfies Fields<Actor>
const entry = {
  type: oneOf(...types),
  fields: list(text),
  by: object(actor),
  state: orNull(oneOf(...states)),
  at: time,
} satisfies Fields<HistoryEntry>

export const historyAnswer = object({ history: list(object(entry)) })
