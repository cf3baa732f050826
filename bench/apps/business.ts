import type pg from 'pg'
import type { Order } from './tool.ts'

/** How an application talks to its own tables. */
export type Client = 'pg' | 'Drizzle'

/** The application's own transactions. */
export interface Business {
  /** Inserts the order, calls `write` with the transaction, and commits. Without `write`, it inserts a second row. */
  place(order: Order, write?: (tx: never) => Promise<unknown>): Promise<void>
  /** Statements so far on its connections. `pg` sends each in one round trip. */
  countTrips(): number
}

/** Loads its packages only now, so that a program without transactions doesn't pay for them. */
export async function openBusiness(client: Client, connections: number): Promise<Business> {
  const { Pool } = (await import('pg')).default
  const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: connections })
  let trips = 0
  pool.on('connect', (connection) => {
    const query = connection.query.bind(connection) as (...args: unknown[]) => unknown
    Object.assign(connection, { query: (...args: unknown[]) => (trips++, query(...args)) })
  })
  return { place: client === 'pg' ? withPg(pool) : await withDrizzle(pool), countTrips: () => trips }
}

function withPg(pool: pg.Pool): Business['place'] {
  return async (order, write) => {
    const client = await pool.connect()
    await client.query('begin')
    await client.query('insert into orders (data) values ($1)', [order])
    await (write?.(client as never) ?? client.query('insert into outbox (data) values ($1)', [order]))
    await client.query('commit')
    client.release()
  }
}

async function withDrizzle(pool: pg.Pool): Promise<Business['place']> {
  const { drizzle } = await import('drizzle-orm/node-postgres')
  const { json, pgTable } = await import('drizzle-orm/pg-core')
  const [orders, outbox] = ['orders', 'outbox'].map((name) => pgTable(name, { data: json('data') }))
  const db = drizzle({ client: pool })
  return (data, write) =>
    db.transaction(async (tx) => {
      await tx.insert(orders!).values({ data })
      await (write?.(tx as never) ?? tx.insert(outbox!).values({ data }))
    })
}
