// A shop whose customers get webhooks for their own orders. Start Millrace beside it (`npx millrace dev`), then:
// DATABASE_URL=… MILLRACE_URL=http://localhost:8787 MILLRACE_KEY=… SHOP_PASSWORD=… node server.ts
// On Node 20, use `npx tsx server.ts`. Give `millrace dev` the same DATABASE_URL, and create the table first:
//   create table orders (id text primary key, customer text not null, total integer not null)
// Open http://localhost:3000/customers/acme/webhooks as `staff` to add an endpoint, and place an order:
//   curl -u "staff:$SHOP_PASSWORD" http://localhost:3000/orders -H 'content-type: application/json' \
//     -d '{"id":"o_1","customer":"acme","total":42}'
import { serve } from '@hono/node-server'
import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { Hono } from 'hono'
import { basicAuth } from 'hono/basic-auth'
import { csrf } from 'hono/csrf'
import { streamSSE } from 'hono/streaming'
import { createMillrace } from 'millrace'
import { createClient } from 'millrace/client'
import { createNodePostgresDb } from 'millrace/node-postgres'

const orders = pgTable('orders', {
  id: text('id').primaryKey(),
  customer: text('customer').notNull(),
  total: integer('total').notNull(),
})
type Order = typeof orders.$inferSelect

const { DATABASE_URL, MILLRACE_URL, MILLRACE_KEY, SHOP_PASSWORD, PORT } =
  process.env
const store = createMillrace({ db: createNodePostgresDb({ url: DATABASE_URL! }) })
const server = createClient({ url: MILLRACE_URL!, key: MILLRACE_KEY })
const events = store.stream<{ 'order.placed': Order }>('shop')
const emails = store.queue<Order>('emails')
const app = new Hono()

// These routes act for any customer, so only staff may call them. For customers, take the tenant from their login.
if (!SHOP_PASSWORD) throw new Error('set SHOP_PASSWORD')
app.use(basicAuth({ username: 'staff', password: SHOP_PASSWORD }), csrf())

// The order, its event and the job for its email are stored together, or not at all.
app.post('/orders', async (c) => {
  const order = await c.req.json<Order>()
  const tenant = order.customer
  await store.transaction(async (tx) => {
    await tx.insert(orders).values(order)
    await events.publish(
      { type: 'order.placed', tenant, key: order.id, data: order },
      { tx },
    )
    await emails.send({ data: order }, { tx })
  })
  return c.json(order, 201)
})

// Customers manage their own endpoints, and see their own deliveries, in the portal.
app.get('/customers/:customer/webhooks', async (c) => {
  const tenant = c.req.param('customer')
  const { url } = await server.createPortalLink({ tenant, stream: 'shop' })
  return c.redirect(url)
})

// The screen on the office wall shows each order as it comes in.
app.get('/live', (c) =>
  streamSSE(c, async (page) => {
    const { signal } = c.req.raw
    for await (const { data } of events.subscribe({ from: 'now', signal }))
      await page.writeSSE({ data: JSON.stringify(data) })
  }),
)

emails.work(({ data }) =>
  console.log(`email to ${data.customer}: we have your order ${data.id}`),
)

await store.schedules.put('nightly', {
  target: { kind: 'queue', name: 'reports' },
  cron: '0 3 * * *',
  data: null,
})
store
  .queue('reports')
  .work(async () =>
    console.log(`${await store.db.drizzle.$count(orders)} orders so far`),
  )

serve({ fetch: app.fetch, port: Number(PORT ?? 3000) }, ({ port }) =>
  console.log(`open on ${port}`),
)

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => void store.close().then(() => process.exit()))
