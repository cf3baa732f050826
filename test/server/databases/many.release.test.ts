import { readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { expect, inject, it, vi } from 'vitest'
import { joinDatabases } from '../../../src/server/databases/join-databases.ts'
import { placeTenant } from '../../../src/server/databases/placements.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { ringDoorbell } from '../../../src/runtime/doorbell/ring-doorbell.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { buildProgram } from '../../support/build-program.ts'
import type { TestDatabase } from '../../support/database.ts'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startMillraceProcess } from '../../support/millrace-process.ts'
import { startReceiver } from '../../support/receiver.ts'
import { sealer } from '../../support/encryption.ts'

const { count, settleMs, idleMs, ringMs } = extent(
  { count: 8, settleMs: 0, idleMs: 2_000, ringMs: Infinity },
  { count: 200, settleMs: 90_000, idleMs: 60_000, ringMs: 1_000 },
)
const secret = 'a-secret-of-both-ends-0123456789'

/** What the server says of the databases with these names. */
async function ask(text: string, names: string[]): Promise<number> {
  const admin = new pg.Client({ connectionString: inject('adminUrl') })
  await admin.connect()
  try {
    const { rows } = await admin.query<{ n: number }>(text, [names])
    return rows[0]!.n
  } finally {
    await admin.end()
  }
}

const openNow = `select count(*)::integer as n from pg_catalog.pg_stat_activity
  where datname = any($1) and application_name = 'millrace forwarder'`
/** All that ever were: who never connects asks nothing. */
const everOpened = `select sum(d.sessions)::integer as n from pg_catalog.pg_stat_database d where d.datname = any($1)`

it(`one forwarder serves ${count} databases: idle without a statement, and awake after a ring`, async () => {
  const created: TestDatabase[] = []
  while (created.length < count)
    created.push(...(await Promise.all(Array.from({ length: 4 }, createMigratedDatabase))))
  const names = created.map(({ url }) => new URL(url).pathname.slice(1))
  const databases = new Map(
    created.map(({ url }, at) => [`d${at}`, createNodePostgresDb({ url, maxConnections: 1 })]),
  )
  const folder = await mkdtemp(join(tmpdir(), 'millrace-'))
  const list = join(folder, 'databases')
  await writeFile(list, created.map(({ url }, at) => `d${at}=${url}`).join('\n'))
  const [receiver, program, ports] = [await startReceiver(), await buildProgram(), createSystemPorts()]
  await joinDatabases(databases)
  const chosen = [...databases.keys()].filter((_, at) => at % Math.ceil(count / 8) === 0)
  for (const database of chosen) {
    await placeTenant(databases, ports.clock, { tenant: database, database })
    const input = { stream: 's', url: `${receiver.url}/${database}`, tenant: database }
    await createWebhook(databases.get(database)!, input, { sealer, policy: { allowInsecure: true } })
  }
  const forwarder = startMillraceProcess({
    script: program.script,
    args: ['forward'],
    env: {
      ...{ MILLRACE_DATABASES: list, MILLRACE_ALLOW_INSECURE_TARGETS: '1' },
      ...{ MILLRACE_SLEEP: '1', MILLRACE_SLEEP_AFTER_MS: '1000' },
      ...{ MILLRACE_DOORBELL_SECRET: secret, MILLRACE_DOORBELL_PORT: '0' },
    },
  })
  try {
    await forwarder.said('"Delivering"')
    const port = /"port":(\d+)/.exec(forwarder.output())![1]
    await vi.waitFor(async () => expect(await ask(openNow, names)).toBe(0), {
      timeout: 200_000,
      interval: 500,
    })
    // housekeeping comes once, a minute after the start
    await delay(settleMs)
    await vi.waitFor(async () => expect(await ask(openNow, names)).toBe(0), {
      timeout: 60_000,
      interval: 500,
    })
    const before = await ask(everOpened, names)
    await delay(idleMs)
    expect(await ask(everOpened, names)).toBe(before)
    const rss = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${forwarder.pid}/status`, 'utf8'))![1]
    expect(Number(rss) / 1024).toBeLessThan(200)

    for (const database of chosen) {
      const db = databases.get(database)!
      const { streamId } = await publishEvents(db, 's', [{ type: 'a', dataText: '1', tenant: database }])
      const rungAt = performance.now()
      const url = `http://127.0.0.1:${port}/doorbell?database=${database}`
      const { status } = await ringDoorbell({ url, secret, ports, ring: { streamIds: [streamId] } })
      expect(status).toBe(202)
      await receiver.waitFor((requests) => requests.some(({ path }) => path === `/${database}`))
      expect(performance.now() - rungAt).toBeLessThan(ringMs)
    }
  } finally {
    await forwarder.stop()
    await Promise.all([receiver.close(), program.remove(), rm(folder, { recursive: true })])
    await Promise.all(Array.from(databases.values(), (db) => db.close()))
    for (const database of created) await database.drop()
  }
}, 900_000)
