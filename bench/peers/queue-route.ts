import { Hono } from 'hono'
import { serveRoute } from '../apps/route.ts'

interface Queue {
  query(text: string, values?: unknown[]): Promise<unknown>
  /** Returns the job's id. */
  send(event: object, idempotencyKey?: string): Promise<string | null>
}

/** Serves a Hono route that checks a key, and sends a job for each event. */
export function serveQueueRoute(open: () => Promise<Queue>): void {
  serveRoute(async (endpoints) => {
    const { query, send } = await open()
    await query('create table endpoints (tenant text primary key, url text not null, secret text not null)')
    await query(
      `insert into endpoints select e ->> 'tenant', e ->> 'url', gen_random_uuid() from json_array_elements($1) e`,
      [JSON.stringify(endpoints)],
    )
    const key = crypto.randomUUID()
    const app = new Hono().post('/v1/streams/events/events', async (c) => {
      if (c.req.header('authorization') !== `Bearer ${key}`) return c.body(null, 401)
      return c.json({ id: await send(await c.req.json<object>(), c.req.header('idempotency-key')) }, 201)
    })
    return { app, key }
  })
}
