// Plays Acme, the customer who gets a webhook for each order.
import { parseWebhook } from 'millrace/webhooks'
import { app, events, say } from './app.ts'

/** Tells Acme's deliveries from the others that the built-in receiver gets. */
const header = 'x-example-customer'
let secret: string | undefined

/** A real customer does this once, in the portal. Here, the port can change, and the secret is only kept in memory. */
export async function subscribeCustomer(
  url: string,
  { mayCreate }: { mayCreate: boolean },
): Promise<void> {
  const { webhooks } = app.store
  const acme = { stream: events.name, tenant: 'acme' }
  const { webhooks: all } = await webhooks.list({ ...acme, limit: 100 })
  const known = all.find(({ metadata }) => metadata.example === 'receiver')
  if (known !== undefined) {
    secret = (await webhooks.rotateSecret(known.id, { overlapMs: 0 })).secret
    await webhooks.update(known.id, { url })
  } else if (mayCreate) {
    const marks = {
      headers: { [header]: 'acme' },
      metadata: { example: 'receiver' },
    }
    secret = (await webhooks.create({ ...acme, ...marks, url })).secret
  }
}

export function isForCustomer(request: Request): boolean {
  return request.method === 'POST' && request.headers.has(header)
}

export async function verifyAsCustomer(
  headers: Headers,
  body: string,
): Promise<void> {
  if (secret === undefined) return
  try {
    const { payload } = await parseWebhook<{
      type: string
      data?: { id?: string }
    }>({ secret, headers, body })
    say(
      `${payload.data?.id ?? payload.type}: Acme has got the webhook, and verified its signature`,
    )
  } catch (error) {
    say(`Acme could not verify a webhook: ${String(error)}`)
  }
}
