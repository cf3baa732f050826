import type { ApiKey, CreatedKey, KeyChange, NewKey } from '../base/api/key.ts'
import { assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { bodyOf } from './data.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { ChangeOptions, CreateOptions, PageOptions } from './types.ts'

export type { ApiKey, CreatedKey, KeyChange, NewKey, Scope } from '../base/api/key.ts'

/** The API keys of the server. Requires the root key, or a key with the scope `manage`. */
export interface KeysClient {
  /**
   * Creates a key. It is returned only once.
   *
   * @throws INVALID_INPUT, FORBIDDEN for scopes or streams that your own key doesn't have
   */
  create(input: NewKey, options?: CreateOptions): Promise<CreatedKey>
  /** A page of keys by id, of all or of one tenant. */
  list(options?: PageOptions & { tenant?: string }): Promise<{ keys: ApiKey[]; next: string | null }>
  /**
   * Changes a key's streams or scopes, without replacing it. All servers follow within 10 seconds. A tenant's key can't
   * do this.
   *
   * @throws INVALID_INPUT, INVALID_NAME, NOT_FOUND, FORBIDDEN for scopes that your own key doesn't have
   */
  update(id: string, change: KeyChange, options?: ChangeOptions): Promise<ApiKey>
  /**
   * Revokes a key. All servers reject it within 10 seconds.
   *
   * @throws NOT_FOUND
   */
  revoke(id: string, options?: ChangeOptions): Promise<void>
}

const collection = '/v1/keys'

export function createKeys(send: Send): KeysClient {
  return {
    async create(input, options) {
      assertTenantOrAll(input)
      return jsonOf(await send({ ...options, method: 'POST', path: collection, body: bodyOf(input) }))
    },
    async list(options = {}) {
      assertTenantOrAll(options)
      const { signal, ...query } = options
      return jsonOf(await send({ path: collection, query, signal }))
    },
    async update(id, change, options) {
      const path = `${collection}/${segment('key', id)}`
      return jsonOf(await send({ ...options, method: 'PATCH', path, body: bodyOf(change) }))
    },
    async revoke(id, options) {
      await send({ ...options, method: 'DELETE', path: `${collection}/${segment('key', id)}` })
    },
  }
}
