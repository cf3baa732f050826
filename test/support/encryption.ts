import { nodeDecrypt } from '../../src/webhooks/sealing/node-decrypt.ts'
import { createSealer, type Sealer } from '../../src/webhooks/sealing/seal.ts'

/**
 * The one encryption key of the tests, so that every sender can read what a test has stored. `process.env` has it, for the
 * library, apps and child processes.
 */
export const encryptionKey = 'a passphrase that is long enough'

/** For settings that don't come from `process.env`. */
export const withKey = { MILLRACE_ENCRYPTION_KEY: encryptionKey }

/** For parts that are put together without settings. */
export const sealer: Sealer = await createSealer({ current: encryptionKey }, nodeDecrypt)

/** For claims, which skip webhooks whose key the worker lacks. */
export const { keyIds } = sealer

/** The same, as an array in SQL. */
export const keyIdsInSql = `'{${keyIds.join()}}'`

/** Stores secrets as they are, as an installation did that had no key. */
export const unencrypted: Sealer = { ...sealer, seal: async (text) => text }
