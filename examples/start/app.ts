// The example that `npm start` runs. Change it, and start again.
import { eq, TransactionRollbackError } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { defineApp, seconds } from 'millrace/app'
import { createTerminalLog } from 'millrace/node'
import { z } from 'zod'

export const app = defineApp({
  name: 'example',
  basePath: '', // npm start serves the console and the portal at its root
  log: createTerminalLog(), // one line for an error; the console has its stack
})

export const events = app.stream('example-events', {
  events: {
    'order.placed': {
      schema: z.object({ id: z.string(), total: z.number() }),
      description: 'An order was placed.', // customers see this in the portal
      example: { id: 'o_1', total: 42 },
    },
  },
})

export const followUp = app.job(
  'example-follow-up',
  { on: events.on('order.placed'), maxAttempts: 2 },
  async ({ id, data, step }) => {
    await step.run('receipt', () => sendEmail('receipt', data.id))
    await step.sleep('wait', seconds(2)) // days(3) would survive restarts, too
    await step.run('review', () => sendEmail('review', data.id))
    say(`${data.id}: run ${id} has done all its steps`)
  },
)

export const db = drizzle(process.env.DATABASE_URL!)
const orders = pgTable('example_orders', {
  id: text('id').primaryKey(),
  total: integer('total').notNull(),
})

export async function placeOrder({
  fails = false,
  rollsBack = false,
} = {}): Promise<void> {
  const order = { id: `o_${crypto.randomUUID().slice(0, 8)}`, total: 42 }
  if (fails) failuresLeft.set(`review ${order.id}`, 2)
  try {
    await db.transaction(async (tx) => {
      await tx.insert(orders).values(order)
      // on commit, this goes to Acme's webhooks and starts the job
      await events.publish(
        { type: 'order.placed', tenant: 'acme', key: order.id, data: order },
        { tx },
      )
      say(`${order.id}: placed, in one transaction with its event`)
      if (rollsBack) tx.rollback() // any error would do the same
    })
  } catch (error) {
    if (!(error instanceof TransactionRollbackError)) throw error
    const rows = await db.$count(orders, eq(orders.id, order.id))
    say(
      `${order.id}: rolled back, which leaves ${rows} rows. No job runs, and Acme gets no webhook`,
    )
  }
}

const failuresLeft = new Map<string, number>()

/** Stands in for a mail service. A step that throws is tried again. */
function sendEmail(template: string, id: string): void {
  const failures = failuresLeft.get(`${template} ${id}`) ?? 0
  if (failures > 0) {
    failuresLeft.set(`${template} ${id}`, failures - 1)
    say(`${id}: step "${template}" has failed`)
    throw new Error('The mail service is down')
  }
  say(`${id}: step "${template}" has sent its email`)
}

/** The last lines in the terminal, for the page. */
export const said: string[] = []

export function say(line: string): void {
  console.log(`• ${line.replace(/\p{Cc}/gu, ' ')}`) // an event may hold escape codes
  if (said.push(line) > 12) said.shift()
}
