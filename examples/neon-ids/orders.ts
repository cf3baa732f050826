import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/neon-http'
import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { defineApp } from 'millrace/app'

const ordersTable = pgTable('orders', {
  id: integer().primaryKey().generatedByDefaultAsIdentity(),
  orgId: text().notNull(),
})
const db = drizzle(process.env.DATABASE_URL!, { casing: 'snake_case' })

export const app = defineApp()
const orders = app.stream('orders')

export async function placeOrder(orgId: string): Promise<number> {
  const { rows } = await db.execute<{ id: string }>(
    sql`select nextval(pg_get_serial_sequence('orders', 'id')) as id`,
  )
  const order = { id: Number(rows[0]!.id), orgId }
  await db.batch([
    db.insert(ordersTable).values(order),
    orders.publish(
      { type: 'order.placed', key: String(order.id), data: order },
      { tx: db },
    ),
  ])
  return order.id
}
