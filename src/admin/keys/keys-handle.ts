import type { Calls } from '../../postgres/db/calls.ts'
import type { ApiKey, CreatedKey, KeyChange, NewKey } from '../../base/api/key.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { createKey } from './create-key.ts'
import { listKeys, type KeyPage, type KeyRange } from './list-keys.ts'
import { revokeKey } from './revoke-key.ts'
import { updateKey } from './update-key.ts'
import { byLibrary } from '../../events/streams/audit.ts'
import type { UserOption } from '../../base/api/history.ts'

/** The API keys of a database, for its HTTP API. */
export interface Keys {
  /** Creates a key. It is returned only this once. */
  create(input: NewKey, options?: TxOption): Promise<CreatedKey>
  /** Lists keys by id: 100 by default. */
  list(range?: Partial<KeyRange>): Promise<KeyPage>
  /**
   * Changes a key's streams or scopes, without replacing it. All servers follow within 10 seconds, also for the tokens
   * and portal links that it has created. Webhooks and other keys that it has created stay as they are.
   *
   * @throws INVALID_INPUT, INVALID_NAME, NOT_FOUND
   */
  update(id: string, change: KeyChange, options?: TxOption & UserOption): Promise<ApiKey>
  /** Revokes a key, and returns whether it existed. All servers reject it within 10 seconds. */
  revoke(id: string, options?: TxOption & UserOption): Promise<boolean>
}

export const keyCalls: Calls<Keys> = {
  create: { options: 1, wakes: 'nobody', skipsDeclarations: true },
  update: { options: 2, wakes: 'all', skipsDeclarations: true },
  revoke: { options: 1, wakes: 'all', skipsDeclarations: true },
  list: { skipsDeclarations: true },
}

/** Sends no statement. */
export function createKeys(db: Db): Keys {
  return {
    async create(input, options) {
      assertTenantOrAll(input)
      return createKey(db, input, options)
    },
    async list(range = {}) {
      assertTenantOrAll(range)
      const { limit = 100 } = range
      return listKeys(db, { ...range, limit })
    },
    update: async (id, change, options) => updateKey(db, id, change, byLibrary(options)),
    revoke: async (id, options) => revokeKey(db, id, byLibrary(options)),
  }
}
