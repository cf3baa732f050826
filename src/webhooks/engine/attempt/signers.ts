import { lru } from 'tiny-lru'
import type { Sealer } from '../../sealing/seal.ts'
import { openSecrets } from '../../sealing/stored-secret.ts'
import type { CreateSigner, Signer } from '../../signing/sign.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'

type Signing = Pick<ClaimedWebhook, 'id' | 'secrets' | 'signature' | 'opened'>

const mostKept = 5_000

/**
 * Returns a function that makes the signer of a webhook. A tenant's webhook is claimed anew for nearly every event, and
 * decrypting its secrets takes longer than signing. So signers are kept, as long as the claims bring the same secrets.
 * Promises aren't: on Workers, they end with their invocation.
 * It never throws: its promise is rejected if a secret can't be decrypted.
 */
export function createSigners(
  createSigner: CreateSigner,
  sealer: Sealer | null,
): (webhook: Signing) => Signer | Promise<Signer> {
  /** By webhook. */
  const kept = lru<{ from: string; signer: Signer }>(mostKept)

  function make(webhook: Signing): Signer | Promise<Signer> {
    try {
      const opened = webhook.opened ?? openSecrets(sealer, webhook)
      const endpointId = webhook.signature === 'v2a' ? webhook.id : undefined
      if (Array.isArray(opened)) return createSigner(opened, endpointId)
      return opened.then((all) => createSigner(all, endpointId))
    } catch (error) {
      return Promise.reject(error)
    }
  }

  return (webhook) => {
    const from = [webhook.signature, ...webhook.secrets.map(({ sealed }) => sealed)].join(' ')
    const known = kept.get(webhook.id)
    if (known?.from === from) return known.signer
    const signer = make(webhook)
    if (signer instanceof Promise) return signer
    kept.set(webhook.id, { from, signer })
    return signer
  }
}
