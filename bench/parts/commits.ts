// P129: how many commits share a flush of the WAL when the disk is slow, beside a plain insert and the checkout of `--before`.
//
// `commit_delay` makes each flush take 5 or 20 ms, as a remote WAL does. Each writer has a connection, and commits one event of 300 bytes after
// the other, with `publish_event`. One event in 50 has a webhook, because two cores couldn't deliver all of them, and it has to arrive.
// The figure divides the writers' commits by all of the server's flushes in `pg_stat_io`, in 3 seconds of load that has become steady.
//
// - forwarder, polling: a `millrace forward` process, with and without LISTEN.
// - drains: nobody listens. Each drain has 25 seconds, and the next one starts 100 ms after it has ended.
// - pooler: the same, with the writers and the drains behind PgBouncer in transaction mode.
// - app: nobody delivers. The writers call `publish` with `{ tx }`, between BEGIN and COMMIT, and so does the plain insert.
//
// One more case has the cost of `publish_on_commit` beside that of `publish_event`: one writer, whose commits don't wait for the disk.
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import type * as apps from '../../src/app/entries/node-app.ts'
import type * as runtimes from '../../src/app/lifecycle/runtime.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { startReceiver } from '../../test/support/receiver.ts'
import type { Case, Part, Sample } from '../harness/case.ts'
import { openInstallation, type Installation } from '../harness/installation.ts'
import { payload, payloadText, rateOf } from '../harness/load.ts'
import { startPooler } from '../harness/pooler.ts'
import { prepareCheckouts } from '../harness/service.ts'

type Way = 'forwarder' | 'polling' | 'drains' | 'pooler' | 'app'
type Write = (client: pg.Client) => Promise<unknown>

interface Load {
  way: Way
  writers: number
  commitMs: number
}

const titles: Record<Way, string> = {
  forwarder: 'with a forwarder',
  polling: 'with a forwarder that polls',
  drains: 'with drains alone',
  pooler: 'with drains, behind PgBouncer',
  app: 'in an app that only publishes',
}
const sizes = [
  { writers: 10, commitMs: 5 },
  { writers: 10, commitMs: 20 },
  { writers: 64, commitMs: 20 },
]
const env = { MILLRACE_ALLOW_INSECURE_TARGETS: '1', MILLRACE_ENCRYPTION_KEY: crypto.randomUUID() }
const deliveredOneIn = 50
const measuredMs = 3_000

async function measure(url: string, load: Load, warmMs: number, write: Write): Promise<Sample> {
  const [meter, ...clients] = Array.from({ length: load.writers + 1 }, () => new pg.Client(url))
  await Promise.all([meter!, ...clients].map((client) => client.connect()))
  let commits = 0
  async function writeFor(ms: number): Promise<{ commits: number; flushes: number; at: number }> {
    const endAt = performance.now() + ms
    const loops = clients.map(async (client) => {
      for (; performance.now() < endAt; commits++) {
        if (load.way === 'app') await client.query('begin')
        await write(client)
        if (load.way === 'app') await client.query('commit')
      }
    })
    await Promise.all(loops)
    const at = performance.now()
    // the pause makes a pooler use all of its sessions
    await Promise.all(
      clients.map((client) => client.query('select pg_stat_force_next_flush(), pg_sleep(0.02)')),
    )
    const { rows } = await meter!.query(
      `select sum(fsyncs)::integer as flushes from pg_stat_io where object = 'wal'`,
    )
    return { commits, flushes: rows[0].flushes, at }
  }
  const [from, to] = [await writeFor(warmMs), await writeFor(measuredMs)]
  await Promise.all([meter!, ...clients].map((client) => client.end()))
  const count = to.commits - from.commits
  return { shared: count / (to.flushes - from.flushes), rate: (1000 * count) / (to.at - from.at) }
}

async function publishAt(url: string, load: Load, checkout: string, site: Installation): Promise<Sample> {
  const { way } = load
  const { defineApp }: typeof apps = await import(`${checkout}/src/app/entries/node-app.ts`)
  const { runtimeOf }: typeof runtimes = await import(`${checkout}/src/app/lifecycle/runtime.ts`)
  const app = defineApp({ log: silentLog })
  const host = { env: { ...env, DATABASE_URL: url } }
  runtimeOf(app).setHost(() => host)
  const orders = app.stream<{ placed: object }>('orders')
  const receiver = await startReceiver()
  const { id } = await app.store.webhooks.create({ stream: 'orders', url: receiver.url, tenant: 'c0' })
  const forwarder = ['forwarder', 'polling'].includes(way)
    ? await site.start('forward', { ...env, ...(way === 'polling' && { MILLRACE_LISTEN: '0' }) })
    : undefined
  const ending = new AbortController()
  async function drain(): Promise<void> {
    for (; !ending.signal.aborted; await delay(100)) await runtimeOf(app).drainAll(25_000)
  }
  const draining = ['drains', 'pooler'].includes(way) && drain()
  let count = 0
  // The relay starts after two rounds of the queue, and a forwarder that polls first has to find steady work.
  const warmMs = (way === 'polling' ? 6_000 : 1_000) + 3 * load.writers * load.commitMs
  const sample = await measure(url, load, warmMs, (tx) => {
    const [tenant, key] = [`c${count % deliveredOneIn}`, String(count++)]
    return way === 'app'
      ? orders.publish({ type: 'placed', data: payload, key, tenant }, { tx })
      : tx.query(`select millrace.publish_event('orders', 'placed', $1::text, $2, $3)`, [
          payloadText,
          key,
          tenant,
        ])
  })
  if (way !== 'app') await receiver.waitFor(Math.ceil(count / deliveredOneIn))
  ending.abort()
  await Promise.all([draining, forwarder?.stop()])
  await app.store.webhooks.delete(id)
  await Promise.all([app.close(), receiver.close()])
  return sample
}

async function withSlowCommits(
  site: Installation,
  load: Load,
  run: (url: string) => Promise<Sample>,
): Promise<Sample> {
  const set = `alter database ${new URL(site.url).pathname.slice(1)} set`
  await site.pool.query(`${set} commit_siblings = 0; ${set} commit_delay = ${load.commitMs * 1000};
    create table if not exists outbox (id bigserial primary key, data json)`)
  const pooler = load.way === 'pooler' ? await startPooler(site.url, 80) : undefined
  return run(pooler?.through(site.url) ?? site.url).finally(pooler?.close)
}

function costOfDeferring(site: Installation): Case {
  async function rateWith(name: string): Promise<Sample> {
    const client = new pg.Client({ connectionString: site.url, options: '-c synchronous_commit=off' })
    await client.connect()
    const text = `select millrace.${name}('costs', 'placed', $1::text, 'k', 'c0')`
    const rate = await rateOf(1, measuredMs / 1000, () => client.query(text, [payloadText]))
    await client.end()
    return { rate }
  }
  return {
    id: 'commits-deferred',
    title: '`publish_on_commit` beside `publish_event`',
    units: { rate: 'commits/s' },
    contestants: ['publish_on_commit', 'publish_event'].map((name) => ({
      name,
      measure: () => rateWith(name),
    })),
  }
}

export const commits: Part = {
  name: 'commits',
  keepsEarlierBuild: true,
  async open(lab, options) {
    const sites: { name: string; checkout: string; site: Installation }[] = []
    for (const [name, checkout] of await prepareCheckouts(options))
      sites.push({ name, checkout, site: await openInstallation(lab, checkout) })
    const insert: Write = (client) => client.query('insert into outbox (data) values ($1)', [payloadText])
    const caseOf = (load: Load): Case => ({
      id: `commits-${load.way}-${load.writers}-${load.commitMs}ms`,
      title: `${load.writers} writers and commits of ${load.commitMs} ms, ${titles[load.way]}`,
      units: { shared: 'commits for each flush', rate: 'commits/s' },
      once: true,
      contestants: [
        ...sites.map(({ name, checkout, site }) => ({
          name,
          measure: () => withSlowCommits(site, load, (url) => publishAt(url, load, checkout, site)),
        })),
        {
          name: 'bare',
          measure: () => withSlowCommits(sites[0]!.site, load, (url) => measure(url, load, 500, insert)),
        },
      ],
    })
    const loads = Object.keys(titles).flatMap((way) => sizes.map((size) => ({ ...size, way: way as Way })))
    return {
      cases: [...loads.slice(0, options.quick ? 1 : undefined).map(caseOf), costOfDeferring(sites[0]!.site)],
      async close() {
        for (const { site } of sites) await site.close()
      },
    }
  },
}
