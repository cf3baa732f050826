import { body, boolean, integer, orNull, text, time, type Fields } from './json-schema.ts'

/** A tenant's counts stop here, so that a list takes a limited time. */
export const maxCounted = 1000

export const highestMaxWebhooks = 10_000

/** A tenant: one of your customers, identified by your own id. */
export interface Tenant {
  /** 1 to 128 characters. */
  name: string
  /** A name for people, such as `Acme Ltd.`: at most 1024 characters. */
  description: string | null
  /**
   * Its portal links and its keys can't create a webhook once it has this many, on all streams together. You still can. Null: 500
   * on each stream.
   */
  maxWebhooks: number | null
  /** When it was suspended; null: it is not. ISO 8601, UTC. */
  suspendedAt: string | null
  /** The number of its webhooks. This and the other counts go up to 1000. */
  webhooks: number
  /** Webhooks that currently fail every attempt, or are disabled. */
  failing: number
  /** Deliveries that ran out of attempts. */
  dead: number
  /** API keys that are bound to it. */
  keys: number
  /** When its last event was published; null: it has none. */
  lastEventAt: string | null
  /** When erasing it started; null: it isn't being erased. */
  erasingSince: string | null
  createdAt: string
}

/** The fields to change. Absent fields stay as they are. */
export interface TenantInput {
  /** A name for people, such as `Acme Ltd.`: at most 1024 characters. Default: unchanged. */
  description?: string | null
  /**
   * Its portal links and its keys can't create a webhook once it has this many, on all streams together: 0 to 10,000. Lowering it
   * removes nothing. Null: 500 on each stream. Default: unchanged.
   */
  maxWebhooks?: number | null
}

/** The progress of erasing a tenant. */
export interface Erasure {
  /** Everything is erased. If false, the server continues, and you can call it again to see the progress. */
  done: boolean
  /** Events that this call has erased. */
  events: number
  /** Webhooks that this call has erased. */
  webhooks: number
  /** Nothing has this name: it may be misspelled. A tenant that was already erased has this warning too. */
  warning?: string
}

/** The progress of erasing single events. `events` only counts those that the stream still had. */
export type EventErasure = Pick<Erasure, 'done' | 'events'>

/** A page of tenants. */
export interface TenantPage {
  tenants: Tenant[]
  /** Pass this as `cursor` to get the next page; null: this was the last one. */
  next: string | null
}

export const shownTenant = {
  name: text,
  description: orNull(text),
  maxWebhooks: orNull(integer),
  suspendedAt: orNull(time),
  webhooks: integer,
  failing: integer,
  dead: integer,
  keys: integer,
  lastEventAt: orNull(time),
  erasingSince: orNull(time),
  createdAt: time,
} satisfies Fields<Tenant>

export const erasure = { done: boolean, events: integer, webhooks: integer } satisfies Fields<
  Omit<Erasure, 'warning'>
>

export const tenantBody = body({
  'description?': orNull({ ...text, maxLength: 1024 }),
  'maxWebhooks?': orNull({ ...integer, minimum: 0, maximum: highestMaxWebhooks }),
})
