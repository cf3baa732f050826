import { expect, it, onTestFinished } from 'vitest'
import { readStalls } from '../../../src/admin/health/stalls.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createMetrics } from '../../../src/runtime/node/metrics.ts'
import { readOverview } from '../../../src/server/http/handlers/read-overview.ts'
import { deliveryBacklog } from '../../../src/webhooks/registry/log/delivery-backlog.ts'
import { addCustomers } from '../../postgres/db/support/customers.ts'
import { createWorld } from '../../webhooks/delivery/support/world.ts'
import { readsOf } from '../../support/reads-of.ts'
import { spyOn } from '../../work/queues/spied-db.ts'
import { addHeaps } from './support/heaps.ts'

/** Events of an hour ago, for the webhooks that meet the condition. */
const publish = (condition: string, each = 1) =>
  `insert into millrace.events (stream_id, "offset", tenant, type, data, published_at)
    select stream_id, nextval('millrace.event_offset'), tenant, 'a', '1', now() - interval '1 hour'
    from millrace.webhooks, generate_series(1, ${each}) where ${condition};`
const deliver = (condition: string, each: number) =>
  `${publish(condition, each)} update millrace.webhooks set "offset" = currval('millrace.event_offset') where ${condition};`
const late = publish(`tenant = 'c59'`)
const route = `update millrace.routed_streams set through = currval('millrace.event_offset');`

async function worldWith(customers: number, streams: number, script: string) {
  const world = await createWorld()
  onTestFinished(() => world.close())
  await world.sql(addCustomers({ customers, streams, events: 1, troubled: 0 }) + script)
  return world
}

it.for([
  [
    'deep in a history that no claim has seen since the upgrade',
    `${deliver(`tenant = 'c1'`, 10_000)} ${late} ${deliver(`tenant = 'c1'`, 600)} delete from millrace.routed_streams;
    delete from millrace.events where tenant = 'c59' and published_at < now() - interval '1 day'`,
  ],
  [
    'while its stream is being checked',
    `${late} ${route} update millrace.routed_streams set checked_at = 'epoch'`,
  ],
  [
    'behind old rows of the backlog',
    `${late} ${route} insert into millrace.backlog (webhook_id, due_at)
      select id, now() - (tenant <> 'c59')::integer * interval '1 day' from millrace.webhooks`,
  ],
  [
    'behind others that want none of their events',
    `update millrace.webhooks set types = '{b}' where tenant <> 'c59'; ${publish(`tenant <> 'c59'`)} ${late}`,
  ],
  [
    'that is for all tenants',
    `update millrace.webhooks set tenant = null where tenant = 'c59'; ${publish('tenant is null')}`,
  ],
])('among 1,100 webhooks, a late one is found %s', async ([, script]) => {
  const { db } = await worldWith(1_100, 1, script!)
  const backlog = await deliveryBacklog(db)
  expect(backlog).toMatchObject({ behind: 1, capped: { behind: false } })
  expect(backlog.lagSeconds).toBeGreaterThanOrEqual(3_600)
  expect(await readStalls(db)).toMatchObject({ webhooks: 1, capped: false })
  expect((await readOverview(db)).stalled).toMatchObject({ webhooks: 1, capped: false })
})

it('the overview searches once if nobody is late, reads no more events than there are webhooks, and finds a stalled retry', async () => {
  const { db } = await worldWith(
    1_100,
    1,
    `${deliver(`tenant = 'c1'`, 9_000)} update millrace.webhooks set due_at = now() - interval '1 hour' where tenant = 'c59'; analyze`,
  )
  expect((await readOverview(db)).stalled).toEqual(await readStalls(db))
  const spied = spyOn(db)
  expect((await readOverview(spied.db)).stalled.webhooks).toBe(1)
  expect(spied.calls('overdue_webhooks')).toBe(0)
  expect((await readsOf(db, deliveryBacklog)).entries).toBeLessThan(10_000)
})

it('with too many webhooks to check, bursts on streams that are quiet now hide no stall', async () => {
  const bursts = deliver('substr(tenant, 2)::integer <= 60', 20)
  const { db } = await worldWith(1_200, 60, bursts + publish(`tenant = 'c1199'`))
  expect(await readStalls(db, 10)).toMatchObject({ webhooks: 1, capped: true })
})

it('the metrics say when some consumers get no series', async () => {
  const { db } = await worldWith(
    1,
    1,
    `insert into millrace.offsets (stream_id, consumer, "offset") select stream_id, n, "offset" from millrace.webhooks, generate_series(1, 501) n`,
  )
  const { clock } = createSystemPorts()
  const metrics = createMetrics({
    db,
    mode: () => 'listening',
    clock,
    sending: () => 0,
  })
  expect(await metrics.text()).toContain('millrace_capped{metric="millrace_reader_lag_seconds"} 1')
})

it('the overview does not search each empty queue', async () => {
  const addQueues = (prefix: string) =>
    `insert into millrace.queues (name) select '${prefix}' || n from generate_series(1, 2000) n`
  const world = await worldWith(
    1,
    1,
    `${addHeaps}; delete from millrace.messages where id % 10 > 0; ${addQueues('a')}; analyze`,
  )
  await readOverview(world.db)
  const before = await readsOf(world.db, readOverview)
  await world.sql(addQueues('b'))
  expect((await readsOf(world.db, readOverview)).buffers).toBeLessThan(before.buffers + 2_000)
})
