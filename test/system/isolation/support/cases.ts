import type { Shop } from './shop.ts'

/**
 * What a call does with its tenant:
 * - `reads`: it shows that tenant's data, or everybody's if the field is left out;
 * - `finds`: it shows or changes one tenant's thing, and both customers have one of that name;
 * - `narrows`: it changes that tenant's things, or everybody's if the field is left out;
 * - `grants`: it makes a webhook, key, token or link;
 * - `labels`: it makes something that belongs to that tenant, or else to no customer.
 */
export type Kind = 'reads' | 'finds' | 'narrows' | 'grants' | 'labels'

/** What a case gets besides the shop. */
export interface Given {
  /** The tenant, in one of its forms. */
  fields: { tenant?: string | null }
  /** The ordering key and dedupe key of a waiting run of each customer. */
  waiting: string
  /** Marked as acme's if the tenant is right, and otherwise as the operator's. */
  data: string
}

export type Case = [kind: Kind, call: (shop: Shop, given: Given) => unknown]

/** The ways in which a program passes acme as the tenant, or fails to. */
export const forms = {
  null: { tenant: null },
  undefined: { tenant: undefined },
  empty: { tenant: '' },
  misspelled: { tenantId: 'acme' },
  missing: {},
  // last, because it may change acme's things
  right: { tenant: 'acme' },
}

export const january = { dedupeKey: 'january' }
export const everything = ['publish', 'read', 'manage'] as const
export const yearly = { cron: '@yearly', paused: true }
export const source = {
  provider: 'github',
  secret: 'a secret of this source',
  stream: 'from-customers',
} as const

let names = 0
export const newName = (): string => `name-${names++}`
