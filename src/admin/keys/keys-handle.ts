import type { Calls } from '../../postgres/db/calls.ts'
import type { CreatedKey, NewKey } from '../../base/api/key.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import {
  assertTenantSpelling,
  undefinedTenantWarning,
  type Warner,
} from '../../base/errors/misspelled-tenant.ts'
import { assertNoIdempotencyKey } from '../../base/errors/assert.ts'
import { createKey } from './create-key.ts'
import { listKeys, type KeyPage, type KeyRange } from './list-keys.ts'
import { revokeKey } from './revoke-key.ts'
import { warnOfUndefinedTenant } from '../../base/errors/unknown-options.ts'
import { byLibrary } from '../../events/streams/audit.ts'

/** The API keys of a database, for its HTTP API. */
export interface Keys {
  /** Creates a key. It is returned only this once. */
  create(input: NewKey, options?: TxOption): Promise<CreatedKey>
  /** Lists keys by id: 100 by default. */
  list(range?: Partial<KeyRange>): Promise<KeyPage>
  /** Revokes a key, and returns whether it existed. All servers reject it within 10 seconds. */
  revoke(id: string, options?: TxOption): Promise<boolean>
}

export const keyCalls: Calls<Keys> = {
  create: { options: 1, wakes: 'nobody', skipsDeclarations: true },
  revoke: { options: 1, wakes: 'all', skipsDeclarations: true },
  list: { paged: [0, 'after'], skipsDeclarations: true },
}

/** Sends no statement. */
export function createKeys(db: Db, log: Warner): Keys {
  const warnOfTenant = undefinedTenantWarning(log, 'key')
  return {
    async create(input, options) {
      assertTenantSpelling(input, options)
      assertNoIdempotencyKey(options)
      const created = await createKey(db, input, options)
      warnOfTenant(input, created.id)
      return created
    },
    async list({ limit = 100, ...range } = {}) {
      assertTenantSpelling(range)
      warnOfUndefinedTenant(log, 'keys.list', range)
      return listKeys(db, { ...range, limit })
    },
    revoke: (id, options) => revokeKey(db, id, byLibrary(options)),
  }
}
