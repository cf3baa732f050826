import type { WebhookInput } from '../../client/types.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { commandText } from '../command-text.ts'
import { connect } from '../connection.ts'
import { explainError } from '../explain-error.ts'
import type { Io } from '../io.ts'

/** A webhook that exists as long as the command runs. */
export interface Registration {
  id: string
  /** The secret to verify its deliveries with. */
  secret: string
  /** Deletes the webhook, or says how to. */
  remove(): Promise<void>
}

/** After Ctrl-C, nobody wants to wait for a server that is gone. */
const removeMs = 5000

/**
 * Registers a webhook at the server. It can't be aborted half-way: without its id, nobody could delete the webhook.
 */
export async function register(io: Io, input: WebhookInput): Promise<Registration> {
  const { webhooks } = connect(io)
  const { id, publicKey, secret } = await webhooks.create(input)
  return {
    id,
    secret: publicKey ?? secret,
    async remove() {
      try {
        await webhooks.delete(id, { signal: AbortSignal.timeout(removeMs) })
      } catch (error) {
        // somebody else has already deleted it
        if (!isMillraceError(error) || error.code !== 'NOT_FOUND')
          return io.stderr.write(
            `millrace: webhook ${id} is still registered: ${explainError(error, io)}. To delete it, run: ${commandText('webhooks delete', id)}\n`,
          )
      }
      io.stderr.write(`Removed webhook ${id}.\n`)
    },
  }
}
