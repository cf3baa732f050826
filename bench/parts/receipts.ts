// P140: what receipts store. The figures are counts, so they ignore the load.
//
// Events are stored with one INSERT, and their receipts with the function that a flush calls. Bytes are those of the table
// and its indexes, while 100 customers get their events in turn.
import type { Case, Part, Sample } from '../harness/case.ts'
import { addWebhooks } from '../harness/deliveries.ts'
import type { Base, Lab } from '../harness/lab.ts'
import { seedNote } from '../harness/seed.ts'

const customers = 100

/** How the events of a stream were delivered. */
interface Traffic {
  events: number
  perFlush: number
}

/** Fills the stream `orders` of an empty database, whose offsets begin at 1. */
async function seed(base: Base, { events, perFlush }: Traffic): Promise<void> {
  await addWebhooks(base, 'orders', 'http://127.0.0.1:9', customers, true)
  await base.pool.query(`
    insert into millrace.events (stream_id, "offset", type, tenant, data, published_at)
      select (select id from millrace.streams where name = 'orders'), nextval('millrace.event_offset'), 'bench.event',
        'customer-' || n % ${customers} + 1, '{}', now()
      from generate_series(0, ${events - 1}) n;
    update millrace.webhooks set "offset" = ${events};
    select millrace.write_receipts(array_agg(f.id), array_agg(0::bigint), array_agg(${perFlush}), array_agg(f.entries), null, '{}', 'forwarder-1:4321')
      from (
        select w.id, flush, (
            select '[' || string_agg(format('[%s,200,120,130]', (flush * ${perFlush} + n) * ${customers} + split_part(w.tenant, '-', 2)::integer), ',') || ']'
            from generate_series(0, ${perFlush - 1}) n) as entries
          from generate_series(0, ${events / customers / perFlush - 1}) flush, millrace.webhooks w order by flush) f`)
  await base.pool.query('vacuum analyze millrace.events, millrace.delivery_receipts')
}

function storage(lab: Lab, id: string, title: string, traffic: Traffic): Case {
  async function measure(): Promise<Sample> {
    const base = await lab.openBase(id)
    await seed(base, traffic)
    const { rows } = await base.pool.query<{ bytes: string }>(
      `select pg_total_relation_size('millrace.delivery_receipts') as bytes`,
    )
    await base.close()
    return { bytes: Number(rows[0]!.bytes) / traffic.events }
  }
  return {
    id,
    title,
    units: { bytes: 'bytes/delivery' },
    once: true,
    contestants: [{ name: 'Millrace', measure }],
  }
}

export const receipts: Part = {
  async open(lab, { quick }) {
    const events = quick ? 1_000 : 50_000
    return {
      notes: [seedNote],
      cases: [
        storage(lab, 'receipts-trickle', 'one delivery in each flush', { events, perFlush: 1 }),
        storage(lab, 'receipts-tens', '10 deliveries in each flush', { events: 4 * events, perFlush: 10 }),
      ],
      close: async () => {},
    }
  },
}
