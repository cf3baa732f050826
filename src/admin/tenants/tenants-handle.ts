import type { Calls } from '../../postgres/db/calls.ts'
import type { Erasure, Tenant, TenantInput, TenantPage } from '../../base/api/tenant.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { putTenant, resumeTenant, suspendTenant } from './change-tenant.ts'
import { eraseTenant, type EraseOptions } from './erase-tenant.ts'
import { getTenant, listTenants, type TenantListRange } from './read-tenants.ts'
import { revokeLinks } from './revoke-links.ts'
import { byLibrary } from '../../events/streams/audit.ts'
import type { UserOption } from '../../base/api/history.ts'

/**
 * The tenants: your customers, by your own ids. You don't have to create them first.
 *
 * Events, webhooks, sources, runs, schedules and API keys can have a tenant. A source publishes as its tenant. A run
 * gets its tenant from `send`, or from the event or schedule that starts it. Jobs, queues and locks are shared by all
 * tenants. Publishing stays fast with many tenants, because only the webhooks that match an event are processed.
 *
 * A webhook, a key or a read covers all tenants if you leave `tenant` out. On a stream that has tenants, a webhook then needs
 * `allTenants: true`. These mistakes throw INVALID_INPUT:
 * - a `tenant` that is `null`, `undefined` or empty, also from `--tenant "$UNSET"`;
 * - another name in place of `tenant`, such as `tenantId`, `tennant` or `customerId`;
 * - `tenant` beside `tx` in the options of `read`, `trim`, `webhooks.create` or `keys.create`, where it has no effect.
 */
export interface Tenants {
  /**
   * Returns a page of tenants, sorted by name, as `{ tenants, next }`. `next` is null on the last page.
   *
   * @example
   * const { tenants } = await app.store.tenants.list()
   */
  list(range?: TenantListRange): Promise<TenantPage>
  /**
   * Returns a tenant with its `description`, `maxWebhooks`, `suspendedAt` and `lastEventAt`. It also counts the tenant's `webhooks`,
   * `failing` webhooks, `dead` letters and API `keys`, each up to 1000.
   *
   * @example
   * const { failing } = await app.store.tenants.get('acme')
   * @throws NOT_FOUND
   */
  get(tenant: string, options?: TxOption): Promise<Tenant>
  /**
   * Creates a tenant or changes the given fields, and returns the tenant.
   *
   * @example
   * await app.store.tenants.put('acme', { description: 'Acme Ltd.', maxWebhooks: 3 })
   */
  put(tenant: string, input?: TenantInput, options?: TxOption): Promise<Tenant>
  /**
   * Stops all deliveries to a tenant, and returns the tenant. Its events wait, as long as their stream keeps them.
   *
   * @example
   * await app.store.tenants.suspend('acme')
   */
  suspend(tenant: string, options?: TxOption & UserOption): Promise<Tenant>
  /**
   * Resumes a tenant's deliveries where they stopped, in order, and returns the tenant.
   *
   * @example
   * await app.store.tenants.resume('acme')
   * @throws NOT_FOUND
   */
  resume(tenant: string, options?: TxOption & UserOption): Promise<Tenant>
  /**
   * Ends the tenant's portal links, its streams' tokens and the tokens of its runs, and returns the tenant. All servers refuse
   * them within 10 seconds, also in open requests. Its API keys and webhooks stay, and later links work.
   *
   * With `{ tx }`, create new links after the commit.
   *
   * @example
   * await app.store.tenants.revokeLinks('acme')
   * @throws NOT_FOUND
   */
  revokeLinks(tenant: string, options?: TxOption): Promise<Tenant>
  /**
   * Deletes a tenant for good, with its events, webhooks, runs and API keys. Returns `{ done, events, webhooks }`.
   * Don't call it in a transaction, because it commits in small steps.
   *
   * @example
   * const { done } = await app.store.tenants.erase('acme')
   */
  erase(tenant: string, options?: Omit<EraseOptions, 'clock'>): Promise<Erasure>
}

export const tenantCalls: Calls<Tenants> = {
  resume: { options: 1, wakes: 'all' },
  // leaves the rest to others if it runs out of time, and frees events that waited for the tenant's
  erase: { wakes: 'all' },
  put: { options: 2, wakes: 'nobody' },
  suspend: { options: 1, wakes: 'all' },
  revokeLinks: { options: 1, wakes: 'nobody' },
  get: { options: 1 },
  list: {},
}

/** Sends no statement. */
export function createTenants(db: Db, clock: Clock): Tenants {
  return {
    list: (range) => listTenants(db, range),
    get: (tenant, options) => getTenant(db, tenant, options),
    put: (tenant, input, options) => putTenant(db, tenant, input, options),
    suspend: async (tenant, options = {}) =>
      suspendTenant(db, tenant, byLibrary({ ...options, ...(options.tx === undefined && { clock }) })),
    resume: async (tenant, options) => resumeTenant(db, tenant, byLibrary(options)),
    revokeLinks: (tenant, options) => revokeLinks(db, tenant, options),
    erase: (tenant, options) => eraseTenant(db, tenant, { ...options, clock }),
  }
}
