import type { EventCount } from '../base/api/event-count.ts'
import type { Erasure, Tenant, TenantInput, TenantPage } from '../base/api/tenant.ts'
import { bodyOf } from './data.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { CallOptions, ChangeOptions } from './types.ts'

export type { Erasure, Tenant, TenantInput, TenantPage }

/** The tenants of the server: your customers, which events, webhooks and keys can belong to. */
export interface TenantsClient {
  /** A page of tenants by name, with the state of their webhooks: 1 to 100, default 20. */
  list(options?: CallOptions & { limit?: number; cursor?: string | undefined }): Promise<TenantPage>
  /** @throws NOT_FOUND */
  get(tenant: string, options?: CallOptions): Promise<Tenant>
  /**
   * Creates a tenant, or changes the given fields. Events, webhooks and keys don't need this.
   *
   * @throws INVALID_INPUT; CONFLICT while it is being erased
   */
  put(tenant: string, input?: TenantInput, options?: CallOptions): Promise<Tenant>
  /** Stops all deliveries to a tenant. Its events wait, as long as their stream keeps them. Resolves once running workers have stopped. */
  suspend(tenant: string, options?: ChangeOptions): Promise<Tenant>
  /** Resumes deliveries where they stopped, in order. @throws NOT_FOUND */
  resume(tenant: string, options?: ChangeOptions): Promise<Tenant>
  /** Ends the tenant's portal links and tokens, on all servers within 10 seconds. Its API keys and webhooks stay, and later links work. */
  revokeLinks(tenant: string, options?: CallOptions): Promise<Tenant>
  /** Counts the events that `erase` would delete, up to 100,000. @throws NOT_FOUND if nothing has this tenant */
  previewErasure(tenant: string, options?: CallOptions): Promise<EventCount>
  /**
   * Erases a tenant for good, with its events in all streams, its webhooks, its keys and everything stored about
   * them. If there is a lot, `done` is false after a few seconds: the server continues, and you can call this again
   * to see the progress.
   */
  erase(tenant: string, options?: CallOptions): Promise<Erasure>
}

const collection = '/v1/tenants'

export function createTenants(send: Send): TenantsClient {
  const item = (tenant: string): string => `${collection}/${segment('tenant', tenant)}`
  const act =
    (action: string): TenantsClient['suspend'] =>
    async (tenant, options) =>
      jsonOf(await send({ ...options, method: 'POST', path: `${item(tenant)}/${action}` }))
  return {
    async list({ signal, ...range } = {}) {
      return jsonOf(await send({ path: collection, query: range, signal }))
    },
    async get(tenant, { signal } = {}) {
      return jsonOf(await send({ path: item(tenant), signal }))
    },
    async put(tenant, input = {}, { signal } = {}) {
      return jsonOf(await send({ method: 'PUT', path: item(tenant), body: bodyOf(input), signal }))
    },
    suspend: act('suspend'),
    resume: act('resume'),
    revokeLinks: act('revoke-links'),
    async previewErasure(tenant, { signal } = {}) {
      return jsonOf(await send({ path: `${item(tenant)}/erasure-preview`, signal }))
    },
    async erase(tenant, { signal } = {}) {
      return jsonOf(await send({ method: 'DELETE', path: item(tenant), signal }))
    },
  }
}
