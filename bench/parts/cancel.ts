// P76: what `cancelAll` costs beside many other runs.
//
// It counts the buffers of tables and indexes that one `cancelAll` of 100 runs reads, as the median of five, with the
// statistics of empty tables. Half of the other runs wait in the same job. The rest have ended, and have the same key
// and tenant.
import { defineApp } from '../../src/app/entries/node-app.ts'
import type { RunSelection } from '../../src/base/api/run.ts'
import type { Part, Sample } from '../harness/case.ts'
import type { Lab } from '../harness/lab.ts'

const cancelled = 100
const rounds = 5

/** Half of them wait, with other keys and tenants. The others have ended, and have the key and the tenant of the selection. */
const load = `
  with ids as (
    select nextval('millrace.messages_id_seq') as id, n % 2 = 0 as waits, 'tenant-' || n % 1000 as tenant,
        (select id from millrace.queues where name = 'sync') as queue_id
      from generate_series(1, $1::integer) n
  ), sent as (
    insert into millrace.messages (id, queue_id, state, priority, attempts, max_attempts, lease_ms, backoff_base_ms,
        backoff_max_ms, backoff_factor, sent_at, key, data, tenant)
      select id, queue_id, 'ready', 0, 0, 25, 30000, 1000, 1000, 2, now(), 'key-' || id, '0', tenant from ids where waits
  )
  insert into millrace.runs (id, queue_id, tenant, state, ended_at, key)
    select id, queue_id, case when waits then tenant else 'acme' end, case when not waits then 'succeeded' end,
        case when not waits then now() end, case when not waits then 'acme' end
      from ids`

/** Of tables and indexes, in the open transaction. */
const buffersRead = `select sum(pg_stat_get_xact_blocks_fetched(c.oid)) as n from pg_class c
  where c.relnamespace = 'millrace'::regnamespace`

async function measure(lab: Lab, others: number): Promise<Sample> {
  const base = await lab.openBase('cancel_all')
  const app = defineApp({ databaseUrl: base.url })
  const job = app.job('sync', {}, () => {})
  await app.start()
  await app.store.queue('sync').configure({ paused: true })
  await base.pool.query(
    'alter table millrace.messages set (autovacuum_enabled = off); alter table millrace.runs set (autovacuum_enabled = off)',
  )
  await base.pool.query(load, [others])
  const tx = await base.pool.connect()
  const buffers = async (): Promise<number> => Number((await tx.query<{ n: string }>(buffersRead)).rows[0]!.n)
  async function cancel(selection: RunSelection): Promise<{ buffers: number; ms: number }> {
    await job.sendMany(
      Array.from({ length: cancelled }, (_, data) => ({ data, key: 'acme', tenant: 'acme' })),
    )
    await tx.query('begin')
    const [before, from] = [await buffers(), performance.now()]
    const count = await job.cancelAll(selection, { tx })
    const cost = { ms: performance.now() - from, buffers: (await buffers()) - before }
    await tx.query('commit')
    if (count !== cancelled) throw new Error(`cancelAll has cancelled ${count} of ${cancelled} runs`)
    return cost
  }
  const sample: Sample = {}
  for (const name of ['key', 'tenant'] as const) {
    const costs = []
    for (let round = 0; round < rounds; round++)
      costs.push(await cancel(name === 'key' ? { key: 'acme' } : { tenant: 'acme' }))
    const medianOf = (values: number[]): number => values.toSorted((a, b) => a - b)[rounds >> 1]!
    sample[name] = medianOf(costs.map((cost) => cost.buffers))
    sample[`${name}Ms`] = medianOf(costs.map((cost) => cost.ms))
  }
  tx.release()
  await app.close()
  await base.close()
  return sample
}

export const cancelPart: Part = {
  name: 'cancel',
  async open(lab, { quick }) {
    return {
      cases: [
        {
          id: 'cancel-all',
          title: `cancelAll of ${cancelled} runs, beside a million others`,
          units: {
            key: 'buffers, by key',
            tenant: 'buffers, by tenant',
            keyMs: 'ms, by key',
            tenantMs: 'ms, by tenant',
          },
          once: true,
          contestants: [
            { name: 'Millrace', measure: () => measure(lab, quick ? 2_000 : 1_000_000) },
            { name: 'beside a thousand', measure: () => measure(lab, 1_000) },
          ],
        },
      ],
      close: async () => {},
    }
  },
}
