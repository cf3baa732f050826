import { expect, it, onTestFinished } from 'vitest'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { readsOf } from '../../support/reads-of.ts'
import { expiringStream, stoppedReaders, thousandEvents } from './support/stopped-readers.ts'

async function open() {
  const database = await createMigratedDatabase()
  const db = createNodePostgresDb({ url: database.url, maxConnections: 1 })
  onTestFinished(() => db.close().then(database.drop))
  const query = async (text: string) =>
    ((await db.drizzle.execute(text)) as unknown as { rows: Record<string, unknown>[] }).rows
  await query(expiringStream)
  return { db, query, publish: () => query(thousandEvents.replace('$1', `'"${'x'.repeat(300)}"'`)) }
}

/** Deletes two pages. The first also publishes the alerts. */
async function expire(addReaders?: string) {
  const { db, query, publish } = await open()
  if (addReaders !== undefined) await query(addReaders)
  async function round(): Promise<number> {
    await publish()
    return (await readsOf(db, (inside) => runRetention(inside, { clock: systemClock }))).buffers
  }
  await round()
  const buffers = await round()
  const [totals] = await query(`select (select sum(missed)::integer from millrace.reader_states) as missed,
    (select count(*)::integer from millrace.events where type = 'reader.behind') as alerts`)
  return { buffers, totals }
}

it('U3, D4: deleting 1,000 events beside 300 stopped readers reads at most three times what it does beside none', async () => {
  const alone = await expire()
  for (const [readers, { add, missed }] of Object.entries(stoppedReaders)) {
    const { buffers, totals } = await expire(add)
    expect(totals, readers).toEqual({ missed: 2 * missed, alerts: 300 })
    expect.soft(buffers / alone.buffers, readers).toBeLessThanOrEqual(3)
  }
})

it('U1, U3: readers that share a search miss exactly what they have unread', async () => {
  const { query, publish } = await open()
  await publish()
  await query(`update millrace.events set tenant = (array[null, 'a', 'b'])["offset" % 3 + 1] where "offset" % 7 > 0;
    update millrace.events set type = (array['order_x', 'orderly', 'user.made'])["offset" % 3 + 1] where "offset" % 5 = 1;
    insert into millrace.webhooks (id, stream_id, tenant, types, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset", settled)
      select 'wh_' || lpad((row_number() over ())::text, 20, '0'), s.id, tenant, types::text[], 'https://example.com/', 'key', 'standard', 'v1',
          'paused', 1, 1000, place, settled::jsonb
        from millrace.streams s, unnest(array[null, 'a', 't8']) tenant, unnest(array[0, 400, 599, 700]) place,
          unnest(array[null, '{order.rare}', '{order.*,user.made}', '{order_*}', '{*}']) types,
          unnest(array[null, '{"to":50,"open":[],"done":[60]}', '{"to":450,"open":[421],"done":[]}', '{"to":0,"open":[],"done":[502]}']) settled
        where s.name = 'orders';
    insert into millrace.deliveries (webhook_id, "offset", unit, state, attempts, due_at)
      select w.id, o, '', case when o % 2 = 0 then 'dead' else 'retrying' end, 1, case when o % 2 = 1 then now() end
        from millrace.webhooks w, unnest(array[301, 304]) o where right(w.id, 2)::integer % 7 = 0 and w.tenant is distinct from 't8';
    insert into millrace.offsets (stream_id, tenant, consumer, "offset")
      select s.id, tenant, 'c' || place, place from millrace.streams s, unnest(array['', 'a']) tenant, unnest(array[0, 400, 599, 600]) place
        where s.name = 'orders';
    select millrace.trim_stream('orders', 100, 1000);
    delete from millrace.reader_states`)
  const unread = await query(`select r.tenant, r.name, cardinality(u.o_offsets) as missed from (
      select stream_id, 'webhook' as kind, coalesce(tenant, '') as tenant, id as name from millrace.webhooks
      union all select stream_id, 'consumer', tenant, consumer from millrace.offsets) r,
    millrace.unread_events(r.stream_id, r.kind, r.tenant, r.name, null, 0, 600) u where u.o_offsets <> '{}' order by 1, 2`)
  expect(unread.length).toBeGreaterThan(100)
  await query(`select millrace.trim_stream('orders', 600, 1000)`)
  expect(
    await query('select tenant, name, missed::integer from millrace.reader_states order by 1, 2'),
  ).toEqual(unread)
})
