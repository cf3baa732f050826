import type { Log } from '../../base/ports/ports.ts'
import type { Settings } from '../../admin/settings/settings.ts'
import { nodeDecrypt } from '../../webhooks/sealing/node-decrypt.ts'
import { createSealer, type Sealer } from '../../webhooks/sealing/seal.ts'

/** Creates the sealer with the keys from the settings. Without a key, it returns null, and no secret can be stored. */
export async function openSealer(settings: Settings, log: Log): Promise<Sealer | null> {
  if (settings.encryptionKey !== null) {
    const keys = { current: settings.encryptionKey, previous: settings.previousEncryptionKeys }
    return createSealer(keys, nodeDecrypt)
  }
  log.debug({}, 'MILLRACE_ENCRYPTION_KEY is not set, so this process can neither store nor decrypt a secret')
  return null
}
