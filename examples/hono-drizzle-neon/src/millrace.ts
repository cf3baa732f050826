import { sql } from 'drizzle-orm'
import { defineApp } from 'millrace/app'
import { sales, type orders } from './schema.ts'

export const app = defineApp({ name: 'shop' })
export const events = app.stream('events')

export const email = app.job('email', { on: events.on('order.placed') }, (run) => {
  console.log('Sending a receipt to', run.tenant, run.data)
})

const orderPlaced = events.on('order.placed')
app.consumer(
  'sales',
  { on: orderPlaced, reset: ({ tx }) => tx.delete(sales), timeoutMs: 60_000 },
  async ({ events: placed, tx }) => {
    for (const { data } of placed) {
      const { tenant, total } = data as typeof orders.$inferInsert
      const set = { total: sql`${sales.total} + ${total}` }
      await tx
        .insert(sales)
        .values({ tenant, total })
        .onConflictDoUpdate({ target: sales.tenant, set })
    }
  },
)
