// The app that `npm run test:hosted` drives: see docs/contributing/test-hosted.md.
// It is JavaScript, so that no platform has to compile it.
import { sql } from 'drizzle-orm'
import { defineApp, seconds } from 'millrace/app'

/** It has the orders too, so dropping it removes everything. package.json migrates it. */
export const schema = 'millrace_example'

export const app = defineApp({ env: { MILLRACE_SCHEMA: schema } })
export const events = app.stream('events')

export const fulfil = app.job(
  'fulfil',
  { on: events.on('order.placed'), maxAttempts: 3 },
  async ({ step }) => {
    const charge = await step.run('charge', async ({ attempt }) => {
      if (attempt === 1) throw new Error('the first attempt fails on purpose')
      return { attempts: attempt, at: await databaseTime() }
    })
    await step.sleep('pack', seconds(2))
    const shippedAt = await step.run('ship', databaseTime)
    return { attempts: charge.attempts, sleptMs: shippedAt - charge.at }
  },
)

/** It ends its own schedule: a cron that stays would keep the database awake. */
export const remind = app.job(
  'remind',
  { overlap: 'skip', maxAttempts: 3 },
  async ({ tenant }) => {
    await remind.unschedule(tenant, { tenant })
  },
)

/** In milliseconds. Sleeps go by this clock, and steps can run on different machines. */
async function databaseTime() {
  const [row] = await app.store.db.drizzle
    .select({ ms: sql`extract(epoch from now()) * 1000`.mapWith(Number) })
    .from(sql`(select) as one`)
  return row.ms
}
