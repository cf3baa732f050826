import { and, eq } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/neon-http'
import { Hono } from 'hono'
import { jwt, type JwtVariables } from 'hono/jwt'
import { durableObject, withMillrace } from 'millrace/cloudflare'
import { app, events } from './millrace.ts'
import { payments } from './payments.ts'
import { orders } from './schema.ts'

export const shop = new Hono<{ Bindings: Env; Variables: JwtVariables }>()
shop.use((c, next) => jwt({ secret: c.env.JWT_SECRET, alg: 'HS256' })(c, next))
shop.use(async (c, next) => (c.var.jwtPayload.sub ? next() : c.body(null, 401)))
shop.route('/', payments)

shop.post('/orders', async (c) => {
  const db = drizzle(c.env.DATABASE_URL)
  const tenant = c.var.jwtPayload.sub
  const { id, total } = await c.req.json<{ id: string; total: number }>()
  const data = { id, tenant, total }
  try {
    await db.batch([
      db.insert(orders).values(data),
      events.publish({ type: 'order.placed', tenant, key: id, data }, { tx: db }),
    ])
  } catch (error) {
    // If the order exists, this request is a retry.
    const sameId = and(eq(orders.tenant, tenant), eq(orders.id, id))
    const [saved] = await db.select().from(orders).where(sameId)
    if (!saved) throw error
    if (saved.total !== total) return c.json({ message: 'This id is taken' }, 409)
  }
  return c.json(data, 201)
})

shop.post('/webhooks', async (c) => {
  const { url } = await c.req.json<{ url: string }>()
  return app.store.webhooks
    .create({ stream: 'events', tenant: c.var.jwtPayload.sub, url })
    .then(({ id, secret }) => c.json({ id, secret }, 201))
    .catch(({ message, status }) => c.json({ message }, status))
})

export class MillraceObject extends durableObject(app) {}
export default withMillrace(app, shop)
