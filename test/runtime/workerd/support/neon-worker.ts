// An app on Neon that writes with its own Drizzle database over HTTP.
import { neon } from '@neondatabase/serverless'
import { env } from 'cloudflare:workers'
import { drizzle } from 'drizzle-orm/neon-http'
import { integer, pgSchema, text } from 'drizzle-orm/pg-core'
import { withMillrace } from '../../../../src/app/adapters/cloudflare.ts'
import { defineApp } from '../../../../src/app/entries/workerd-app.ts'
import { declareChecksum } from '../../../system/chaos/consumers/checksums.ts'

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

// a sequence doesn't roll back
const endSomeSessions = `select pg_terminate_backend(pg_backend_pid()) where nextval('public.batches') % 5 = 0`
const { numbers, consumer } = declareChecksum(app, { db, inside: (tx) => tx.execute(endSomeSessions) })

const actions: Record<string, (value: number) => Promise<unknown>> = {
  '/count': (data) => numbers.publish({ type: 'counted', data }).then(({ offset }) => offset),
  '/roll-back': (data) =>
    db
      .batch([
        numbers.publish({ type: 'counted', data }, { tx: db }),
        db.execute('select pg_sleep(0.05), 1 / (random() * 0)'),
      ])
      .catch(() => 0),
  '/rebuild': () => consumer.rebuild(),
  '/reached': (offset) => consumer.reached(offset).then(() => offset),
}

export default withMillrace(app, {
  async fetch(
    request: Request,
    _env: unknown,
    context: { waitUntil(work: Promise<unknown>): void },
  ): Promise<Response> {
    if (request.url.endsWith('/careless')) {
      void events.publish({ type: 'placed', data: 3 }, { tx: db })
      context.waitUntil(events.publish({ type: 'placed', data: 4 }, { tx: db }))
      return new Response()
    }
    const action = actions[new URL(request.url).pathname]
    if (action !== undefined) return Response.json(await action(Number(await request.text())))
    const orderId = Number(await request.text())
    const [, { offset }] = await db.batch([
      db.insert(ledger).values({ orderId, line: 'placed' }),
      events.publish({ type: 'placed', data: orderId }, { tx: db }),
    ])
    return Response.json(offset)
  },
})
