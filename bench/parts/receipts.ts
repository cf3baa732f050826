// P140: what receipts cost. All figures are counts, so they ignore the load.
//
// Instructions are counted as in `lone-event`, with 200 customers. A burst leaves out the publish. Their goals need `--before` to be
// a checkout that writes no receipts.
//
// The other cases store events with one INSERT, and their receipts with the function that a flush calls. Bytes are those of the table
// and its indexes, while 100 customers get their events in turn. A look-up is the costliest of 1,000 calls of `event_receipts`, all over a
// stream that one customer has got with 10 events in a flush. That is the worst shape, because many rows cross the border of a bin.
// The clean-up is the daily scan, after retention has deleted all events of the trickle.
import type pg from 'pg'
import type { Case, Part, Sample } from '../harness/case.ts'
import { openCountedSites, type Site } from '../harness/counted-sites.ts'
import { addWebhooks } from '../harness/deliveries.ts'
import type { Base, Lab } from '../harness/lab.ts'
import { seedNote } from '../harness/seed.ts'
import { loneEvents } from './lone-event.ts'

/** How the events of a stream were delivered. */
interface Traffic {
  events: number
  customers: number
  perFlush: number
}

async function burst({ forwarder, count }: Site, tenants: readonly string[]): Promise<Sample> {
  async function deliver(length: number): Promise<void> {
    await forwarder.deliver(length)
    await forwarder.flush()
  }
  // a burst has statements of its own, which have to be planned first
  await forwarder.publish(tenants.slice(0, 20))
  await deliver(20)
  await forwarder.publish(tenants)
  return { all: await count(() => deliver(tenants.length)) }
}

/** Fills the stream `orders` of an empty database, whose offsets begin at 1. */
async function seed(base: Base, { events, customers, perFlush }: Traffic): Promise<void> {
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

async function numberOf(client: pg.ClientBase, expression: string): Promise<number> {
  return Number((await client.query(`select (${expression}) as number`)).rows[0].number)
}

async function buffersOf(client: pg.ClientBase, statement: string): Promise<number> {
  const { rows } = await client.query(`explain (analyze, buffers, format json) ${statement}`)
  const { Plan: plan } = rows[0]['QUERY PLAN'][0]
  return plan['Shared Hit Blocks'] + plan['Shared Read Blocks']
}

async function storage(client: pg.ClientBase, { events }: Traffic): Promise<Sample> {
  return { bytes: (await numberOf(client, `pg_total_relation_size('millrace.delivery_receipts')`)) / events }
}

async function lookUps(client: pg.ClientBase, { events }: Traffic): Promise<Sample> {
  const offsets = Array.from({ length: 1_000 }, (_, n) => 1 + ((n * 104_729) % events))
  const join = `select r.* from unnest(array[${offsets.slice(0, 50)}]) o, millrace.event_receipts('orders', o) r`
  // this also makes the session's plans
  if ((await client.query(join)).rowCount !== 50) throw new Error('receipts are missing')
  let one = 0
  for (const offset of offsets)
    one = Math.max(one, await buffersOf(client, `select from millrace.event_receipts('orders', ${offset})`))
  return { one, fifty: await buffersOf(client, join) }
}

async function cleanUp(client: pg.ClientBase, { events }: Traffic): Promise<Sample> {
  const rows = (): Promise<number> => numberOf(client, 'select count(*) from millrace.delivery_receipts')
  const before = await rows()
  await client.query(`select millrace.expire_events('orders', 0, ${events}, ${events});
    update millrace.scans set due_at = case name when 'receipts' then now() else 'infinity' end`)
  let buffers = 0
  while ((await numberOf(client, 'select count(*) from millrace.scans where due_at <= now()')) > 0)
    buffers += await buffersOf(client, 'select from millrace.continue_scans(1000)')
  if ((await rows()) > 0) throw new Error('receipts are left')
  return { buffers: buffers / before }
}

function storedCase(
  lab: Lab,
  about: Omit<Case, 'contestants'>,
  traffic: Traffic,
  ...counts: (typeof storage)[]
): Case {
  async function measure(): Promise<Sample> {
    const base = await lab.openBase(about.id)
    const client = await base.pool.connect()
    try {
      await seed(base, traffic)
      const sample: Sample = {}
      for (const count of counts) Object.assign(sample, await count(client, traffic))
      return sample
    } finally {
      client.release()
      await base.close()
    }
  }
  return { ...about, once: true, contestants: [{ name: 'Millrace', measure }] }
}

function storedCases(lab: Lab, scale: number): Case[] {
  const bytes = 'bytes/delivery'
  return [
    storedCase(
      lab,
      {
        id: 'receipts-trickle',
        title: 'one delivery in each flush',
        units: { bytes, buffers: 'buffers/row' },
      },
      { events: 50_000 * scale, customers: 100, perFlush: 1 },
      storage,
      cleanUp,
    ),
    storedCase(
      lab,
      { id: 'receipts-tens', title: '10 deliveries in each flush', units: { bytes } },
      { events: 200_000 * scale, customers: 100, perFlush: 10 },
      storage,
    ),
    ...Object.entries({ thousand: 1_000, million: 1_000_000 * scale }).map(([size, events]) =>
      storedCase(
        lab,
        {
          id: `receipts-${size}`,
          title: `look-ups among a ${size}`,
          units: { one: 'buffers', fifty: 'buffers' },
        },
        { events, customers: 1, perFlush: 10 },
        lookUps,
      ),
    ),
  ]
}

export const receipts: Part = {
  name: 'receipts',
  keepsEarlierBuild: true,
  async open(lab, options) {
    const { caseOf, close } = await openCountedSites(options, 200)
    const counted = (id: string, title: string, measure: (site: Site) => Promise<Sample>): Case =>
      caseOf({ id, title, units: { all: 'million instructions' } }, 'plain', measure)
    return {
      notes: [seedNote],
      cases: [
        counted('receipts-lone', 'a lone event', async (site) => ({
          all: (await loneEvents(site, 10)).all!,
        })),
        counted('receipts-wide', 'a burst to 200 customers', (site) => burst(site, site.next(200))),
        counted('receipts-deep', 'a burst of 10 events for each of 20 customers', (site) => {
          const tenants = site.next(20)
          return burst(
            site,
            Array.from({ length: 10 }, () => tenants)
              .flat()
              .sort(),
          )
        }),
        ...storedCases(lab, options.quick ? 0.02 : 1),
      ],
      close,
    }
  },
}
