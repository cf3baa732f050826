// A Worker that stores an event with Hono, Drizzle and Neon's driver alone. parts/worker-costs.ts compares ours with it.
import { neon, neonConfig } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import { bigserial, json, pgTable, text } from 'drizzle-orm/pg-core'
import { Hono } from 'hono'

type Bindings = Record<'DATABASE_URL' | 'MILLRACE_NEON_GATEWAY' | 'MILLRACE_ROOT_KEY', string>

const events = pgTable('bare_events', {
  id: bigserial({ mode: 'number' }),
  stream: text(),
  type: text(),
  data: json(),
})

export default new Hono<{ Bindings: Bindings }>().post('/v1/streams/:stream/events', async (c) => {
  if (c.req.header('authorization') !== `Bearer ${c.env.MILLRACE_ROOT_KEY}`) return c.body(null, 401)
  neonConfig.fetchEndpoint = `http://${c.env.MILLRACE_NEON_GATEWAY}/sql`
  const { type, data } = await c.req.json<{ type: string; data: unknown }>()
  const db = drizzle({ client: neon(c.env.DATABASE_URL) })
  return c.json(
    await db
      .insert(events)
      .values({ stream: c.req.param('stream'), type, data })
      .returning({ id: events.id }),
    201,
  )
})
