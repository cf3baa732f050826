import { expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { findMatches } from '../../../src/server/http/handlers/find-matches.ts'
import { costOf } from '../../postgres/db/support/cost-of.ts'
import { createWorld } from '../../webhooks/delivery/support/world.ts'

const tenants = 50_000

it('handles each of 50,000 tenants once in a step, and fewer events for a longer text', async () => {
  const world = await createWorld()
  onTestFinished(() => world.close())
  const db = createNodePostgresDb({ url: world.url, maxConnections: 1 })
  onTestFinished(() => db.close())
  await world.publishFor(['org_1'], 'order_7')
  await world.sql(`insert into millrace.tenants (name, description)
      select 'org_' || n, 'A customer ' || n from generate_series(1, ${tenants}) n;
    insert into millrace.events (stream_id, "offset", tenant, key, type, data, published_at)
      select s.id, nextval('millrace.event_offset'), (array['org_1', 'org_10', 'org_100'])[1 + n % 3], 'order_7', 'a', '1', now()
      from millrace.streams s, generate_series(1, 30000) n where s.name = 'orders';
    analyze millrace.tenants, millrace.events`)
  for (const [text, scans, events] of [
    ['org 7', 2, 41_000],
    ['A customer says that the invoice has not arrived, could you have a look at order 7', 2, 11_000],
    ['a '.repeat(128), 2, 2_000],
    [`[${'a,\u00a0'.repeat(84)}7`, 4, 3_000],
  ] as const) {
    const { stepRows, entries } = await costOf(db, (inside) => findMatches(inside, text))
    expect.soft(stepRows, text).toBeLessThanOrEqual(tenants)
    expect.soft(entries, text).toBeLessThan(scans * tenants + events)
  }
})
