/**
 * What an API key can do. `publish`: publish events, send messages, notify, acquire locks. `read`: read and follow
 * streams, save offsets, view runs and messages. `work`: claim and settle messages. `manage`: configure and delete.
 * Scopes are independent: none includes another.
 */
export const scopes = ['publish', 'read', 'work', 'manage'] as const

/** One of {@link scopes}. */
export type Scope = (typeof scopes)[number]

/** The settings of a new API key. */
export interface NewKey {
  /** What it is for: 1 to 128 characters. */
  name: string
  /** At least one. */
  scopes: readonly Scope[]
  /** The streams that a tenant's key may use, at least one. It needs either these or a `streamPrefix`. Refused without a `tenant`. */
  streams?: readonly string[] | null
  /** Only allow streams whose names begin with this: 1 to 128 characters. Null or absent: no prefix. */
  streamPrefix?: string | null
  /**
   * Only allow this tenant's events and webhooks. 1 to 128 characters. Leave it out for a key of your own: `null` and
   * `undefined` are refused. A tenant's key sees opaque numbers instead of offsets, which have no order and reveal nothing about other tenants.
   */
  tenant?: string
}

/** A change of an API key. What is left out stays as it is. */
export interface KeyChange {
  /** Replaces the streams or the `streamPrefix` of a tenant's key. At least one. */
  streams?: readonly string[]
  /** Replaces its scopes. At least one. */
  scopes?: readonly Scope[]
}

/** An API key without the key itself, of which only a hash is stored. */
export interface ApiKey {
  /** `key_` and 20 hexadecimal digits. */
  id: string
  name: string
  scopes: readonly Scope[]
  /** The streams that a tenant's key may use; null: it has a `streamPrefix`, or no tenant. */
  streams: readonly string[] | null
  streamPrefix: string | null
  tenant: string | null
  /** ISO 8601, UTC. */
  createdAt: string
}

/** A new key. It is returned only once. */
export interface CreatedKey extends ApiKey {
  key: string
}
