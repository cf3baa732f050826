// An app with Durable Objects, a job that publishes, and a consumer.
import { sql } from 'drizzle-orm'
import { durableObject, withMillrace } from '../../../../src/app/adapters/cloudflare.ts'
import { defineApp } from '../../../../src/app/entries/workerd-app.ts'

const app = defineApp()
const orders = app.stream('orders')
app.job('ship', { on: orders.on('placed') }, () => orders.publish({ type: 'shipped', data: null }))
app.consumer('copy', { on: orders.on() }, async ({ events, tx }) => {
  for (const { type } of events) await tx.execute(sql`insert into public.copied values (${type})`)
})

export class MillraceObject extends durableObject(app) {}

export default withMillrace(app, {
  fetch: async () => Response.json(await orders.publish({ type: 'placed', data: null })),
})
