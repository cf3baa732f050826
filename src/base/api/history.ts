import {
  boolean,
  integer,
  list,
  object,
  oneOf,
  orNull,
  text,
  time,
  type Fields,
  type Schema,
} from './json-schema.ts'

const kinds = ['key', 'portal', 'login', 'library', 'system'] as const
const types = ['webhook.created', 'webhook.updated', 'webhook.deleted'] as const
const states = ['active', 'paused', 'disabled', 'suspended'] as const

/** Who has changed a webhook. */
export interface Actor {
  /** An API key or its session in the console, a portal link, your own login, a call in your code, or Millrace itself. */
  kind: (typeof kinds)[number]
  /**
   * The `user` of the call or of the portal link. Otherwise a key's name, `root` for the root key, or `user:…` for an agent's
   * user. Null if it has none, or if you may not see it.
   */
  name: string | null
  /** The name of the API key, if its request has named a `user`. Customers don't see it. */
  keyName?: string
  /** Its access was limited to the webhook's tenant. */
  isCustomer: boolean
}

/** The option of the calls that a webhook's history records. */
export interface UserOption {
  /**
   * Who asks for the change, such as `Kim (u_42)`: up to 128 characters. The history shows it as `by.name`, also to the
   * customer. A customer's key or portal link can't set it. Default: no name.
   */
  user?: string | null | undefined
}

/** A change of a webhook. */
export interface HistoryEntry {
  type: (typeof types)[number]
  /**
   * What an update has changed: the names of settings, or `state`, `secret`, `offset`, `suspended` or `expiresAt`. With
   * `offset` come `resent`, `resendStopped` or `skipped`, which entries of earlier releases lack.
   */
  fields: string[]
  by: Actor
  /** What a change of `state` or `suspended` has led to; otherwise null. */
  state: (typeof states)[number] | null
  /** Why Millrace has disabled the webhook, as its `stateReason` said. Absent in other entries. */
  reason?: string
  /**
   * The URL before and after the change, each as the webhook's `url` showed it. `from` is null for a new webhook.
   * Absent if the entry isn't about the URL. Entries of earlier releases can lack either.
   */
  url?: { from: string | null; to: string }
  /** ISO 8601, UTC. */
  at: string
  /** Pass this as `cursor` to get the changes before this one; null: this is the oldest. */
  next: number | null
}

/** Chooses a page of a webhook's history. */
export interface HistoryRange {
  /** 1 to 100, default 50. */
  limit?: number | undefined
  /** The `next` of the previous page's last entry. Default: start with the newest change. */
  cursor?: number | undefined
}

const actor = { kind: oneOf(...kinds), name: orNull(text), isCustomer: boolean } satisfies Fields<
  Omit<Actor, 'keyName'>
>
const entry = {
  type: oneOf(...types),
  fields: list(text),
  by: object({ ...actor, 'keyName?': text }),
  state: orNull(oneOf(...states)),
  at: time,
  next: orNull(integer),
} satisfies Fields<Omit<HistoryEntry, 'url' | 'reason'>>

const url: Schema<HistoryEntry['url']> = object({ from: orNull(text), to: text })

export const historyAnswer = object({
  history: list(object({ ...entry, 'reason?': text, 'url?': url })),
  next: orNull(integer),
})
