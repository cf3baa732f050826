// A Worker without any code for development.
import { env } from 'cloudflare:workers'
import { neon, Pool } from '@neondatabase/serverless'
import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/neon-http'
import { withMillrace } from '../../../../src/app/adapters/cloudflare.ts'
import { defineApp } from '../../../../src/app/entries/workerd-app.ts'

const { DATABASE_URL: url } = env as { DATABASE_URL: string }
const db = drizzle({ client: neon(url) })
const app = defineApp()
const { publish } = app.stream('orders')
const { webhooks, db: ofStore } = app.store
const mail = app.store.queue('mail')

const uncaught: string[] = []
addEventListener('error', (event) => uncaught.push((event as ErrorEvent).message))

/** Returns the rows, and all that happens to the socket until it is closed. */
async function usePool(): Promise<object> {
  const pool = new Pool({ connectionString: url })
  const seen: unknown[] = []
  pool.on('error', (error: Error) => seen.push(error.message))
  const client = await pool.connect()
  const { rows } = await client.query('select 2 as two')
  const { ws } = (client as unknown as { neonConfig: { ws: WebSocket } }).neonConfig
  ws.addEventListener('error', (event) => seen.push((event as ErrorEvent).message))
  const closed = new Promise((resolve) =>
    ws.addEventListener('close', ({ code, wasClean }) => resolve(seen.push({ code, wasClean }))),
  )
  client.release()
  await pool.end()
  await closed
  // an error would come when the answer to the close frame has been sent
  await db.execute(sql`select 1`)
  return { rows, seen, uncaught }
}

const routes: Record<string, () => Promise<unknown>> = {
  '/own': async () => (await db.execute(sql`select 1 as one`)).rows,
  '/pool': usePool,
  '/kept': async () => [ofStore.driver, await webhooks.list(), await mail.send({ data: 1 })],
  '/publish': () => publish({ type: 'order.placed', data: 1 }),
}

export default withMillrace(app, {
  fetch: (request: Request) =>
    routes[new URL(request.url).pathname]!().then(
      (result) => Response.json(result),
      (error: Error) => Response.json({ error: String(error.cause ?? error.message) }),
    ),
})
