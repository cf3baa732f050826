import { drain as drainWith, type DrainOptions } from '../../../../src/runtime/drains/drain.ts'
import { createNodeSender } from '../../../../src/webhooks/sending/node-sender.ts'
import { createNodeSigner } from '../../../../src/webhooks/signing/node-sign.ts'
import { sealer } from '../../../support/encryption.ts'

type Given = Pick<DrainOptions, 'db' | 'ports' | 'delivery' | 'environment' | 'budgetMs'>

/** One drain of all streams, as after a wake. */
export async function drain(options: Given & Partial<DrainOptions>) {
  const sender = createNodeSender({ policy: { allowInsecure: true } })
  const push = { sender, createSigner: createNodeSigner, sealer }
  try {
    return await drainWith({ ...push, cause: 'wake', streams: 'all', maxDrains: 50, ...options })
  } finally {
    await sender.close()
  }
}
