// Each run of the check is a customer with one order. Strangers can call nothing:
// /customers and /millrace need the root key, and /hooks needs a signature.
import { eq, sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/neon-http'
import { pgSchema, text } from 'drizzle-orm/pg-core'
import { Hono } from 'hono'
import { env, getRuntimeKey } from 'hono/adapter'
import { bearerAuth } from 'hono/bearer-auth'
import { bodyLimit } from 'hono/body-limit'
import { HTTPException } from 'hono/http-exception'
import { parseWebhook } from 'millrace/webhooks'
import { app, events, fulfil, remind, schema } from './millrace.js'

const orders = pgSchema(schema).table('orders', {
  customer: text('customer').primaryKey(),
  webhookId: text('webhook_id'),
})

export const routes = new Hono()
const customers = new Hono()

customers.use((c, next) => bearerAuth({ token: rootKey(c) })(c, next))

customers.put('/:tenant', async (c) => {
  const { tenant } = c.req.param()
  const { origin } = await c.req.json()
  const { db, webhooks } = app.store
  await db.drizzle.execute(
    sql`create table if not exists ${orders} (customer text primary key, webhook_id text)`,
  )
  const secret = await signingSecret(c)
  await webhooks.create({
    stream: 'events',
    tenant,
    url: `${origin}/hooks`,
    secret,
  })
  return c.json({
    runtime: env(c).VERCEL ? 'Vercel' : getRuntimeKey(),
    driver: db.driver,
  })
})

customers.post('/:tenant/order', async (c) => {
  const { tenant } = c.req.param()
  const data = { customer: tenant }
  const write = (tx) => [
    tx.insert(orders).values(data),
    events.publish({ type: 'order.placed', tenant, data }, { tx }),
  ]
  // only Neon has a driver with `batch`
  const db = app.store.db.driver === 'neon-http' && drizzle(env(c).DATABASE_URL)
  const [, event] = await (db ? db.batch(write(db)) : app.store.batch(write))
  return c.json({ ...event, form: db ? 'db.batch' : 'app.store.batch' })
})

customers.post('/:tenant/cron', async (c) => {
  const { tenant } = c.req.param()
  return c.json(await remind.schedule(tenant, { cron: '*/2 * * * * *', tenant }))
})

customers.get('/:tenant', async (c) => {
  const { tenant } = c.req.param()
  const { db, webhooks } = app.store
  const [webhook] = (await webhooks.list({ tenant })).webhooks
  const ofCustomer = eq(orders.customer, tenant)
  return c.json({
    order: (await db.drizzle.select().from(orders).where(ofCustomer))[0],
    attempt: webhook && (await webhooks.attempts(webhook.id)).attempts[0],
    fulfil: (await fulfil.list({ tenant })).runs[0],
    remind: (await remind.list({ tenant })).runs.at(-1),
  })
})

customers.delete('/:tenant', async (c) => {
  const { tenant } = c.req.param()
  const { db, tenants } = app.store
  const erasure = await tenants.erase(tenant)
  await db.drizzle.delete(orders).where(eq(orders.customer, tenant))
  return c.json(erasure)
})

// only the holder of the root key gets far enough to read an error
customers.onError((error, c) =>
  error instanceof HTTPException
    ? error.getResponse()
    : c.text(String(error.cause ?? error), 500),
)

routes.route('/customers', customers)
routes.all('/millrace/*', refuseStrangers, (c) => app.fetch(c.req.raw))

routes.post('/hooks', bodyLimit({ maxSize: 10_000 }), async (c) => {
  const webhook = await parseWebhook({
    secret: await signingSecret(c),
    headers: c.req.raw.headers,
    body: await c.req.text(),
  }).catch(() => undefined)
  if (webhook === undefined) return c.text('invalid signature', 401)
  await app.store.db.drizzle
    .update(orders)
    .set({ webhookId: webhook.id })
    .where(eq(orders.customer, webhook.payload.data.customer))
  return c.body(null, 204)
})

/** Without a query. /readyz, or a guessed API key, would keep the database awake. */
export function refuseStrangers(c, next) {
  const token = [rootKey(c), env(c).CRON_SECRET].filter(Boolean)
  return bearerAuth({ token })(c, next)
}

function rootKey(c) {
  const key = env(c).MILLRACE_ROOT_KEY ?? ''
  if (key.length >= 16) return key
  throw new HTTPException(503, {
    message: 'set MILLRACE_ROOT_KEY to at least 16 characters',
  })
}

/** Derived from the root key, so that a forged webhook is refused without a query. */
async function signingSecret(c) {
  const text = new TextEncoder().encode(`webhooks:${rootKey(c)}`)
  const hash = new Uint8Array(await crypto.subtle.digest('SHA-256', text))
  return `whsec_${btoa(String.fromCharCode(...hash))}`
}
