// P143: what `publish_event` costs Postgres, beside a plain INSERT.
//
// The INSERT goes into a table with the columns and indexes of the events, so it also parses, compresses and indexes. One session
// sends the statements, and the figure is the CPU time of that session and of the server's own processes. Large data is an order with
// many lines: its many brackets are the expensive case for the check of depth. The query's rows have 300 bytes, a key and a tenant.
// `--before` measures that checkout, too.
import type { Case, Contestant, OpenPart, Part } from '../harness/case.ts'
import { watchPostgres } from '../harness/cpu-time.ts'
import { openInstallation, type Installation } from '../harness/installation.ts'
import { checkoutsOf } from '../harness/service.ts'

/** The arguments of one event as SQL, and the rest of the query. */
interface Load {
  data: string
  from: string
  values: string[]
  statements: number
  events: number
}

function orderOf(bytes: number): string {
  const lines = Array.from({ length: bytes / 100 }, (_, id) => ({
    id,
    sku: crypto.randomUUID().slice(0, 8),
    name: `Pipe, ${id % 40}"`,
    price: { amount: (id * 37) % 9999, currency: 'EUR' },
    tags: ['a'],
  }))
  return JSON.stringify({ lines })
}

const published = ({ data, from }: Load): string =>
  `select count(millrace.publish_event('orders', 'order.placed', ${data}, 'k' || n, 'customer-' || n % 1000)) from ${from}`

const inserted = ({ data, from }: Load): string =>
  `insert into bare (stream_id, "offset", type, data, key, tenant, published_at)
     select 1, nextval('bare_offset'), 'order.placed', (${data})::json, 'k' || n, 'customer-' || n % 1000, clock_timestamp() from ${from}`

function sending(name: string, { pool }: Installation, text: string, load: Load): Contestant {
  return {
    name,
    async measure() {
      const client = await pool.connect()
      try {
        await client.query('truncate bare, millrace.events')
        const cpuMs = await watchPostgres(pool)
        for (let sent = 0; sent < load.statements; sent++) await client.query(text, load.values)
        return { cpu: ((await cpuMs()) * 1000) / load.events }
      } finally {
        client.release()
      }
    },
  }
}

export const sqlPublish: Part = {
  async open(lab, options): Promise<OpenPart> {
    const checkouts = checkoutsOf(options)
    const sites = await Promise.all(checkouts.map(([, checkout]) => openInstallation(lab, checkout)))
    for (const { pool } of sites)
      await pool.query('create table bare (like millrace.events including all); create sequence bare_offset')
    const caseOf = (id: string, title: string, load: Load): Case => ({
      id,
      title,
      units: { cpu: 'CPU µs/event' },
      contestants: [
        ...checkouts.map(([name], index) => sending(name, sites[index]!, published(load), load)),
        sending('bare', sites[0]!, inserted(load), load),
      ],
    })
    const large = (bytes: number): Load => {
      const events = options.quick ? 1 : 10_000_000 / bytes
      const values = [orderOf(bytes)]
      return { data: '$1::text', from: '(select 1 as n) one', values, statements: events, events }
    }
    const rows = options.quick ? 100 : 10_000
    return {
      cases: [
        caseOf('sql-100kb', '`publish_event` with 100 KB', large(100_000)),
        caseOf('sql-1mb', '`publish_event` with 1 MB', large(1_000_000)),
        caseOf('sql-rows', '`publish_event` for each row of a query', {
          data: `json_build_object('order', 'o-' || n, 'total', n * 3, 'note', repeat('x', 250))`,
          from: `generate_series(1, ${rows}) n`,
          values: [],
          statements: 1,
          events: rows,
        }),
      ],
      close: async () => void (await Promise.all(sites.map((site) => site.close()))),
    }
  },
}
