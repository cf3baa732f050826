import { and, eq } from 'drizzle-orm'
import { Hono } from 'hono'
import type { JwtVariables } from 'hono/jwt'
import { app, events } from './millrace.ts'
import { orders } from './schema.ts'

export const payments = new Hono<{ Variables: JwtVariables }>()

payments.post('/orders/:id/pay', async (c) => {
  const tenant = c.var.jwtPayload.sub
  const id = c.req.param('id')
  const sameId = and(eq(orders.tenant, tenant), eq(orders.id, id))
  const paid = await app.store.transaction(async (tx) => {
    const [data] = await tx
      .update(orders)
      .set({ status: 'paid' })
      .where(and(sameId, eq(orders.status, 'open')))
      .returning()
    // Only the request that has changed the row gets it back.
    if (data)
      await events.publish({ type: 'order.paid', tenant, key: id, data }, { tx })
    return data
  })
  return paid ? c.json(paid) : c.json({ message: 'No open order has this id' }, 409)
})
