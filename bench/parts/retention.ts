// P130: what deleted events cost until a vacuum, and how fast retention deletes.
//
// Autovacuum is off for the events. In the first case, retention deletes the oldest fifth of a million small events. Each search is
// counted the second time, when Postgres has marked the dead index entries. In the second case, one session deletes 50,000 events of
// 2 KB, of 1,000 customers whose webhooks have read them. It calls `expire_events` as the clean-up does, and counts that session's
// CPU time. So it leaves out round trips, waits for the disk, and the later vacuum. `--before` measures that checkout, too.
//
// The last cases have 50,000 customers, of whom 5% are paused or failing, and a stream that keeps no events but unread ones. The first
// clean-up finds an event of each customer. Nine more each find new events of random customers. They count `expire_events`, which is
// the only part of a clean-up that holds change.
import type pg from 'pg'
import type { Contestant, OpenPart, Part, Sample } from '../harness/case.ts'
import { cpuMsOf } from '../harness/cpu-time.ts'
import { openInstallation } from '../harness/installation.ts'
import { seedNote } from '../harness/seed.ts'
import { prepareCheckouts } from '../harness/service.ts'

/** Replaces all events by those of a new stream, whose offsets follow `after`. */
async function seed(
  client: pg.PoolClient,
  events: number,
  bytes: number,
): Promise<{ name: string; id: number; after: number }> {
  const name = `kept-${crypto.randomUUID()}`
  await client.query('truncate millrace.events; alter table millrace.events set (autovacuum_enabled = off)')
  const { rows } = await client.query<{ id: number; after: number }>(
    'select millrace.ensure_stream($1) as id, millrace.last_offset()::integer as after',
    [name],
  )
  const { id, after } = rows[0]!
  await client.query(
    `insert into millrace.events (stream_id, "offset", type, tenant, data, published_at)
       select $1, nextval('millrace.event_offset'), 'bench.event', 'customer-' || n % 1000, $2::json, now() from generate_series(1, $3::integer) n`,
    [
      id,
      JSON.stringify(Buffer.from(crypto.getRandomValues(new Uint8Array(bytes / 2))).toString('hex')),
      events,
    ],
  )
  await client.query('vacuum (analyze) millrace.events')
  return { name, id, after }
}

async function expire(client: pg.PoolClient, stream: string, through: number): Promise<void> {
  const step = 'select o_next from millrace.expire_events($1, $2, $3, 1000)'
  for (let after: unknown = 0; after !== null;)
    after = (await client.query(step, [stream, after, through])).rows[0].o_next
}

async function buffersOf(client: pg.PoolClient, call: string): Promise<number> {
  await client.query(`select millrace.${call}`)
  const { rows } = await client.query(`explain (analyze, buffers, format json) select millrace.${call}`)
  const { Plan: plan } = rows[0]['QUERY PLAN'][0]
  return plan['Shared Hit Blocks'] + plan['Shared Read Blocks']
}

async function searches(client: pg.PoolClient, events: number): Promise<Sample> {
  const { name, id, after } = await seed(client, events, 16)
  await expire(client, name, after + events / 5)
  return {
    start: await buffersOf(client, `next_event(${id}, 0)`),
    page: await buffersOf(client, `read_events('${name}', 0, 100, null, null, 4194304, 10000)`),
  }
}

async function deletion(client: pg.PoolClient, events: number): Promise<Sample> {
  const { name, id, after } = await seed(client, events, 2048)
  await client.query(
    `insert into millrace.webhooks (id, stream_id, tenant, url, "offset", ordering, format, signature, state, max_attempts, timeout_ms)
       select 'wh_' || gen_random_uuid(), $1, 'customer-' || n, 'http://127.0.0.1:9', $2, 'key', 'standard', 'v1', 'active', 8, 15000
       from generate_series(0, 999) n`,
    [id, after + events],
  )
  const { pid } = (await client.query<{ pid: number }>('select pg_backend_pid() as pid')).rows[0]!
  const startMs = await cpuMsOf(pid)
  await expire(client, name, after + events)
  const cpu = (((await cpuMsOf(pid)) - startMs) * 1000) / events
  if ((await client.query('select from millrace.events limit 1')).rowCount !== 0)
    throw new Error('events are left')
  return { cpu }
}

const customers = 50_000

/** Publishes for `events` customers. The healthy ones get theirs, and the failing ones keep a retry. */
async function publishAndDeliver(
  client: pg.PoolClient,
  id: number,
  run: number,
  events: number,
): Promise<void> {
  await client.query(
    `with published as (
        insert into millrace.events (stream_id, "offset", type, tenant, data, published_at)
          select $1, nextval('millrace.event_offset'), 'bench.event', 'customer-' || (n::bigint + $2::integer * $3::integer) * 7919 % ${customers}, '{}', now()
          from generate_series(1, $3::integer) n returning tenant, "offset"
      ), tried as (
        update millrace.webhooks w set "offset" = p."offset" from published p
          where w.stream_id = $1 and w.tenant = p.tenant and w.state = 'active' returning w.id, w."offset", w.description
      )
      insert into millrace.deliveries (webhook_id, "offset", unit, state, attempts, due_at)
        select t.id, t."offset", t."offset"::text, 'retrying', 1, now() + interval '1 hour' from tried t where t.description = 'failing'`,
    [id, run, events],
  )
}

async function buffersOfCleanUp(client: pg.PoolClient, stream: string): Promise<number> {
  let buffers = 0
  for (let after = '0'; after !== '';) {
    // a plan has no result, so a setting takes it
    const { rows } = await client.query(`explain (analyze, buffers, format json)
      select set_config('bench.next', coalesce(o_next::text, ''), false)
      from millrace.expire_events('${stream}', ${after}, millrace.last_offset(), 1000)`)
    const { Plan: plan } = rows[0]['QUERY PLAN'][0]
    buffers += plan['Shared Hit Blocks'] + plan['Shared Read Blocks']
    after = (await client.query(`select current_setting('bench.next') as next`)).rows[0].next
  }
  return buffers
}

async function cleanUps(client: pg.PoolClient, events: number): Promise<Sample> {
  const { name, id, after } = await seed(client, 0, 2)
  await client.query('truncate millrace.webhooks, millrace.reader_states, millrace.held_ranges cascade')
  await client.query('update millrace.streams set retain_count = 0 where id = $1', [id])
  await client.query(
    `insert into millrace.webhooks (id, stream_id, tenant, url, "offset", ordering, format, signature, state, description, max_attempts, timeout_ms)
       select 'wh_' || gen_random_uuid(), $1, 'customer-' || n, 'http://127.0.0.1:9', $2, 'key', 'standard', 'v1',
         case when n % 40 = 0 then 'paused' else 'active' end, case when n % 40 = 20 then 'failing' end, 8, 15000
       from generate_series(0, ${customers - 1}) n`,
    [id, after],
  )
  const runs: number[] = []
  for (let run = 0; run < 10; run++) {
    await publishAndDeliver(client, id, run, run === 0 ? customers : events)
    if (run < 2) await client.query('vacuum (analyze)')
    runs.push(await buffersOfCleanUp(client, name))
  }
  return { first: runs[0]!, tenth: runs[9]! }
}

export const retention: Part = {
  name: 'retention',
  keepsEarlierBuild: true,
  async open(lab, options): Promise<OpenPart> {
    const checkouts = await prepareCheckouts(options)
    const sites = await Promise.all(checkouts.map(([, checkout]) => openInstallation(lab, checkout)))
    const contestants = (measure: typeof searches, events: number): Contestant[] =>
      checkouts.map(([name], index) => ({
        name,
        async measure() {
          const client = await sites[index]!.pool.connect()
          return measure(client, options.quick ? Math.min(5_000, events) : events).finally(() =>
            client.release(),
          )
        },
      }))
    return {
      notes: [seedNote],
      cases: [
        {
          id: 'retention-start',
          title: 'a stream of a million events, with its oldest fifth deleted',
          units: { start: 'buffers', page: 'buffers for a page' },
          once: true,
          contestants: contestants(searches, 1_000_000),
        },
        {
          id: 'retention-rate',
          title: 'retention deletes events of 2 KB',
          units: { cpu: 'CPU µs/event' },
          contestants: contestants(deletion, 50_000),
        },
        ...[100, 1_000].map((events) => ({
          id: `retention-holds-${events}`,
          title: `clean-ups of ${events} events, with 5% of 50,000 customers paused or failing`,
          units: { first: 'buffers', tenth: 'buffers' },
          once: true,
          contestants: contestants(cleanUps, events),
        })),
      ],
      close: async () => void (await Promise.all(sites.map((site) => site.close()))),
    }
  },
}
