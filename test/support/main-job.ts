import { Webhook } from 'standardwebhooks'
import { expect, onTestFinished } from 'vitest'
import { createClient } from '../../src/client/client.ts'
import { startReceiver } from './receiver.ts'
import { withKey } from './encryption.ts'

/** What an app needs for {@link doMainJob}, besides its database. */
export const appSettings = {
  MILLRACE_ROOT_KEY: 'Root-key-0123456789',
  ...withKey,
  MILLRACE_ALLOW_INSECURE_TARGETS: '1',
}

/** What {@link doMainJob} returns if all is well. */
export const mainJobDone = [{ type: 'order.placed', data: 'Zoë' }, { data: { to: 'ada@example.com' } }]

/**
 * Publishes over the API below /millrace, and calls the app's own route that sends a job with the library.
 *
 * @returns the verified bodies of the webhook and the job
 */
export async function doMainJob(origin: string, signUpPath: string): Promise<unknown[]> {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  const client = createClient({ url: `${origin}/millrace`, key: appSettings.MILLRACE_ROOT_KEY })
  const emails = client.queue('emails')
  const signers = [
    await client.webhooks.create({ stream: 'orders', url: receiver.url }),
    await emails.configure({ target: { url: receiver.url } }),
  ]
  await client.stream('orders').publish({ type: 'order.placed', data: 'Zoë' })
  await receiver.waitFor(1, 60_000)
  const signedUp = await fetch(origin + signUpPath, { method: 'POST', body: '{"email":"ada@example.com"}' })
  expect(signedUp.status, await signedUp.text()).toBe(201)
  await receiver.waitFor(2, 60_000)
  await expect.poll(() => emails.stats()).toMatchObject({ ready: 0, leased: 0 })
  return receiver.requests.map(({ body, headers }, at) =>
    new Webhook(signers[at]!.secret!).verify(body, headers as Record<string, string>),
  )
}
