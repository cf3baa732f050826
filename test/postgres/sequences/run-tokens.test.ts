import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { issueRunToken } from '../../../src/server/http/issue-token.ts'
import { createToken } from '../../../src/server/http/token.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { stoppedClock } from '../../support/stopped-clock.ts'
import { openReports, rootKey, type Reports } from './support/reports.ts'
import { ask } from './support/servers.ts'

let database: TestDatabase
let reports: Reports
beforeAll(async () => {
  database = await createMigratedDatabase()
  reports = openReports(database.url)
  // however busy the machine is, a token waits for the database
  Object.assign(runtimeOf(reports.app).ports, { clock: stoppedClock(systemClock) })
})
afterAll(async () => {
  await reports.app.close()
  await database.drop()
})

/** What a restore does that nobody notices. Returns a token for the run that has the id now. */
async function giveToAnother(id: number): Promise<{ token: string }> {
  await ask(
    database.url,
    `delete from millrace.messages where id = ${id}`,
    `delete from millrace.runs where id = ${id}`,
    `select setval('millrace.messages_id_seq', ${id}, false), pg_sleep(0.002)`,
  )
  const other = await reports.order('other')
  expect(other.id).toBe(id)
  return other
}

it('D1: a token shows no other run with its id, neither a later one nor an earlier one of a copy', async () => {
  const run = await reports.order('acme')
  expect(await reports.shown(run)).toBe('queued')
  const other = await giveToAnother(run.id)
  expect([await reports.shown(run), await reports.shown(other)]).toEqual(['gone', 'queued'])
  await ask(database.url, `update millrace.messages set sent_at = '2020-01-01' where id = ${run.id}`)
  expect(await reports.shown(run)).toBe('gone')
})

it("D1: a token from before its run's commit shows that run, and no later one with its id", async () => {
  const { app, job, shown } = reports
  const run = await app.store.transaction(async (tx) => {
    const { id } = await job.send(null, { tx })
    return { id, ...(await job.token(id)) }
  })
  expect(await shown(run)).toBe('queued')
  await giveToAnother(run.id)
  expect(await shown(run)).toBe('gone')
})

it('D1: a transaction that has the only connection still gets a token for its run', async () => {
  const db = createNodePostgresDb({ url: database.url, maxConnections: 1 })
  onTestFinished(db.close)
  const run = await db.transaction(async ({ drizzle: tx }) => {
    const { id } = await reports.job.send(null, { tx })
    return issueRunToken({ db, rootKey, clock: systemClock, issuer: 'root' }, { job: 'report', id }, {})
  })
  expect(await reports.shown(run)).toBe('queued')
})

it('D1: a token still shows a run that has got its options later, under the same id', async () => {
  const run = await reports.order('acme')
  await ask(
    database.url,
    `update millrace.messages set state = 'leased', lease_token = gen_random_uuid(), due_at = 'infinity' where id = ${run.id}`,
    `select millrace.decide_run(id, lease_token, '{}') from millrace.messages where id = ${run.id}`,
  )
  expect(await reports.shown(run)).toBe('queued')
})

it('D1: a token without the time of its run shows no run', async () => {
  const run = { job: 'report', id: (await reports.job.send(null)).id, showError: false }
  const claims = { issuer: 'root', until: Date.now() + 3_600_000, stream: null, tenantKey: null, run }
  expect(await reports.shown({ token: await createToken(claims, rootKey) })).toBe('gone')
})
