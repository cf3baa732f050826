import { expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { findWork } from '../../../src/runtime/drains/find-work.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { claimWebhooks } from '../../../src/webhooks/engine/claim/claim.ts'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { readsOf, type Reads } from '../../support/reads-of.ts'

const waiting = extent(3_000, 100_000)
/** So many of them are for all customers. Each event is for these, so whoever fills the backlog has to visit them. */
const shared = 120
const tables = 'webhooks backlog events'.split(' ').map((name) => `millrace.${name}`)
const analyze = `analyze ${tables.join(', ')}`

/** A third of them have a retry. All have an event and are in the backlog. */
function addWebhooks(format: string, from: number, to: number): string {
  return `with added as (
      insert into millrace.webhooks (id, stream_id, tenant, due_at, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
        select 'wh_' || n, millrace.ensure_stream('orders'), case when n % 3 > 0 or n > ${3 * shared} then 't' || n end,
          case when n % 3 = 2 then now() + (n % 2 - 0.5) * interval '2 hours' end,
          'https://example.com', 'key', '${format}', 'v1', 'active', 10, 1000, 0 from generate_series(${from}, ${to}) n returning *
    ), events as (
      insert into millrace.events (stream_id, "offset", tenant, type, data, published_at)
        select stream_id, nextval('millrace.event_offset'), tenant, 'a', '1', now() from added
    ) insert into millrace.backlog (webhook_id, format) select id, millrace.format_key(stream_id, format) from added;
    update millrace.routed_streams set through = millrace.last_offset() where true`
}

/** The statements of a forwarder and of a drain after an event for the webhooks with a built-in format. */
async function measure(db: Db): Promise<Record<string, Reads>> {
  const lease = () => ({
    token: crypto.randomUUID(),
    leaseMs: 600_000,
    limit: 10,
    environment: null,
    keyIds: [],
  })
  const drain = {
    drain: '00000000-0000-4000-8000-000000000000',
    maxDrains: 1,
    busy: false,
    cronTimeoutMs: null,
  }
  const reads = { timeoutMs: 60_000, pageEvents: 1, pageBytes: 1_000, webhookIds: [], readyCount: 1 }
  const run = async (text: string) => ((await db.drizzle.execute(text)) as { rows: { id: number }[] }).rows
  const [{ id }] = (await run(`select millrace.ensure_stream('orders') as id`)) as [{ id: number }]
  async function step(work: (on: Db, after: number) => Promise<unknown>): Promise<Reads> {
    await run(
      `update millrace.webhooks set lease_until = null, due_at = null, "offset" = millrace.last_offset() where format = 'standard'`,
    )
    const { offsets } = await publishEvents(db, 'orders', [{ type: 'a', tenant: 't1', dataText: '1' }])
    return readsOf(db, (on) => work(on, offsets[0]! - 1))
  }
  return {
    claim: await step(async (on, after) => {
      const claim = await claimWebhooks(on, {
        ...lease(),
        scope: { streams: [id] },
        routed: new Map([[id, after]]),
      })
      expect(claim.webhooks).toHaveLength(2)
    }),
    drain: await step(async (on) => {
      const work = await findWork(
        on,
        { ...lease(), ...drain, ...reads, streamIds: [id], wakesApps: true },
        null,
      )
      expect(work).toMatchObject({ webhooks: { length: 2 } })
    }),
    wake: await step((on) => on.drizzle.execute(`select millrace.wake_for_formats('{}')`)),
  }
}

it.for([
  { say: 'nothing', before: [], after: [] },
  { say: 'tiny', before: [analyze], after: [] },
  { say: 'huge', before: [], after: [analyze] },
])(
  `W11: claims cost no more beside ${waiting} webhooks that wait for other code, if the statistics say $say`,
  async ({ before, after }) => {
    const database = await createMigratedDatabase()
    // one session, which keeps its plans
    const db = createNodePostgresDb({ url: database.url, maxConnections: 1 })
    onTestFinished(() => db.close().then(database.drop))
    const streams = [{ name: 'orders', formats: [{ name: 'legacy' }] }]
    const app = {
      jobs: [],
      streams,
      ports: createSystemPorts(silentLog),
      env: {},
      url: 'https://app.example',
    }
    await (await createDeployment(app)).sync(db)
    const noVacuum = tables.map((table) => `alter table ${table} set (autovacuum_enabled = off)`)
    for (const text of [...noVacuum, addWebhooks('standard', 0, 1), addWebhooks('legacy', 2, 4), ...before])
      await db.drizzle.execute(text)
    await measure(db)
    const few = await measure(db)

    const dearer: string[] = []
    for (const texts of [[addWebhooks('legacy', 5, waiting)], [...after, 'discard plans']]) {
      for (const text of texts) await db.drizzle.execute(text)
      for (const [name, { buffers, entries, mostIn }] of Object.entries(await measure(db))) {
        const visited = name === 'claim' ? 0 : shared
        // indexes are deeper
        if (
          buffers > 3 * few[name]!.buffers + 6 * visited ||
          entries > few[name]!.entries + 2 * visited + 100
        )
          dearer.push(`${name}: ${buffers} buffers, ${entries} entries, most in ${mostIn}`)
      }
    }
    expect(dearer).toEqual([])
  },
  600_000,
)
