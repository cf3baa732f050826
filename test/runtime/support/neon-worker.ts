// An app on Neon that writes with its own Drizzle database over HTTP.
import { neon } from '@neondatabase/serverless'
import { env } from 'cloudflare:workers'
import { drizzle } from 'drizzle-orm/neon-http'
import { integer, pgSchema, text } from 'drizzle-orm/pg-core'
import { withMillrace } from '../../../src/app/adapters/cloudflare.ts'
import { defineApp } from '../../../src/app/entries/workerd-app.ts'

const ledger = pgSchema('shop').table('ledger', { orderId: integer(), line: text() })
const { DATABASE_URL: url, MILLRACE_NEON_GATEWAY: gateway } = env as Record<string, string>
const client = neon(Object.assign(new URL(url!), { host: gateway }).href)
const db = drizzle({ client, casing: 'snake_case' })

const app = defineApp()
const events = app.stream<{ placed: number }>('orders')
app.job('book', { on: events.on(), backoff: { baseMs: 5, maxMs: 5 } }, async ({ data: orderId, step }) => {
  await step.transaction('own', db, async (tx, { attempt }) => {
    await tx.insert(ledger).values({ orderId, line: 'own' })
    if (attempt === 1) throw new Error('not yet')
  })
  await step.transaction('ours', async (tx) => {
    await tx.execute(`insert into shop.ledger values (${orderId}, 'ours')`)
  })
})

export default withMillrace(app, {
  async fetch(request: Request): Promise<Response> {
    const orderId = Number(await request.text())
    const [, { offset }] = await db.batch([
      db.insert(ledger).values({ orderId, line: 'placed' }),
      events.publish({ type: 'placed', data: orderId }, { tx: db }),
    ])
    return Response.json(offset)
  },
})
