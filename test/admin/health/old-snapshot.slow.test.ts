// On servers of its own, because a snapshot's age counts the transactions of all databases.
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { explainSnapshot, readOldestSnapshot } from '../../../src/admin/health/old-snapshot.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { grantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { databaseMetricsText } from '../../../src/runtime/host/database-metrics.ts'
import { createMetrics } from '../../../src/runtime/node/metrics.ts'
import { startHttp } from '../../../src/runtime/node/start-http.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { run } from '../../cli/support/run.ts'
import {
  startReplicatedPostgres,
  type ReplicatedPostgres,
} from '../../postgres/failover/replicated-postgres.ts'
import { holdSnapshot, passTransactions } from '../../support/old-snapshot.ts'
import { sealer } from '../../support/encryption.ts'

const ports = createSystemPorts()
let cluster: ReplicatedPostgres
let admin: pg.Client
/** Of a role that only has Millrace's grants. */
let db: Db
const urlWith = (parts: Partial<URL>): string => Object.assign(new URL(cluster.url), parts).href
const appUrl = (): string => urlWith({ username: 'app', password: 'app' })
const oldest = () => readOldestSnapshot(db)

beforeAll(async () => {
  const settings = { max_prepared_transactions: 1, autovacuum: 'off', wal_retrieve_retry_interval: 10 }
  cluster = await startReplicatedPostgres({ synchronous: false, settings })
  admin = new pg.Client(cluster.url)
  await admin.connect()
  await admin.query([`create role app login password 'app'`, ...grantStatements('app')].join(';'))
  db = createNodePostgresDb({ url: appUrl() })
})
afterAll(async () => {
  await Promise.all([db.close(), admin.end()])
  await cluster.close()
})

it("both forms of doctor name another role's backup without failing, and the gauge has its age", async () => {
  const rootKey = 'mr_root_for_these_tests'
  const app = createApp({ db, rootKey, ports, sealer })
  const http = await startHttp(app, { port: 0, hostname: '127.0.0.1' })
  onTestFinished(() => http.stop({ withinMs: 0 }))
  const url = `http://127.0.0.1:${http.port}`
  const env = { MILLRACE_URL: url, MILLRACE_ROOT_KEY: rootKey, DATABASE_URL: appUrl() }
  const backup = await holdSnapshot(cluster.url)
  const { pid } = (await backup.query('select pg_backend_pid() as pid')).rows[0]
  await passTransactions(cluster.url, 9_999)
  expect(explainSnapshot(await oldest())).toBeNull()
  await passTransactions(cluster.url, 1)
  expect(await databaseMetricsText(db)).toContain('millrace_snapshot_age_transactions 10000\n')
  for (const args of [['doctor'], ['doctor', url]]) {
    const { code, out } = await run(args, { env })
    expect(out).toMatch(
      new RegExp(`! snapshot +the session with pid ${pid} .*pg_dump.* for 10,0\\d\\d transactions`),
    )
    expect(code, out).toBe(0)
  }
  await backup.query('commit')
  expect(await databaseMetricsText(db)).toContain('millrace_snapshot_age_transactions 0\n')
})

it('a session whose time is visible is named after a minute, without its query', async () => {
  await holdSnapshot(appUrl(), 'report')
  await passTransactions(cluster.url, 10_000)
  const holder = await oldest()
  expect(explainSnapshot(holder)).toBeNull()
  expect(explainSnapshot({ ...holder!, minutes: 1 })!.summary).toMatch(
    /^the session with pid \d+ \(app, report, \w+, idle in transaction\) has held a snapshot for 1 min and 10,000 transactions$/,
  )
})

it('another database only counts once it writes, and then the sessions that it holds back are not blamed', async () => {
  const other = await holdSnapshot(urlWith({ pathname: '/template1' }), 'import')
  await passTransactions(cluster.url, 5)
  expect(await oldest()).toBeUndefined()
  await other.query('select pg_current_xact_id()')
  await passTransactions(cluster.url, 5)
  await holdSnapshot(cluster.url)
  expect(await oldest()).toMatchObject({ name: expect.stringContaining('import, template1'), age: 6 })
  await other.query(`prepare transaction 'left'`)
  const holder = await oldest()
  await other.query(`rollback prepared 'left'`)
  expect(holder).toMatchObject({ kind: 'prepared transaction', name: expect.stringMatching(/^"left"/) })
})

it("a standby with feedback is named, or its slot if it has one that is not Neon's own", async () => {
  const standby = await holdSnapshot(cluster.servers.standby.url)
  async function reportWith(setting: string) {
    for (const text of [
      'commit',
      `alter system set ${setting}`,
      'begin isolation level repeatable read',
      'select pg_reload_conf()',
    ])
      await standby.query(text)
    await passTransactions(cluster.url, 5)
  }
  await reportWith('hot_standby_feedback = on')
  await expect.poll(oldest).toMatchObject({ kind: 'standby', name: expect.stringContaining('walreceiver') })
  await admin.query(`select pg_create_physical_replication_slot('reports')`)
  await reportWith('primary_slot_name = reports')
  await expect.poll(oldest).toMatchObject({ kind: 'replication slot', name: '"reports"' })
  await admin.query(`select pg_create_physical_replication_slot('wal_proposer_slot')`)
  await reportWith('primary_slot_name = wal_proposer_slot')
  await expect.poll(() => admin.query(`select pg_drop_replication_slot('reports')`)).toBeDefined()
  await expect.poll(oldest).toMatchObject({ kind: 'standby', name: 'on Neon' })
  expect(JSON.stringify(explainSnapshot({ ...(await oldest())!, age: 10_000 }))).not.toMatch(/slot/)
})

it('a scrape needs one session, so the pool keeps its warm ones', async () => {
  const own = createNodePostgresDb({ url: appUrl(), applicationName: 'scraped' })
  onTestFinished(() => own.close())
  await createMetrics({ db: own, mode: () => 'listening', clock: ports.clock, sending: () => 0 }).text()
  expect(
    (await admin.query(`select from pg_stat_activity where application_name = 'scraped'`)).rowCount,
  ).toBe(1)
})
