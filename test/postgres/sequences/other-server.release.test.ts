import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { saveOffset } from '../../../src/events/streams/consumer-offsets.ts'
import { offsets, sequences } from '../../../src/admin/findings/order-findings.ts'
import { run } from '../../cli/support/run.ts'
import { startReplicatedPostgres } from '../failover/replicated-postgres.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { startThrowawayPostgres, type ThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { openReports, type Ordered, type Reports } from './support/reports.ts'
import { ask, replicated, until } from './support/servers.ts'

function open(...given: Parameters<typeof openReports>): Reports {
  const reports = openReports(...given)
  onTestFinished(() => reports.app.close())
  return reports
}

async function order(reports: Reports, tenant: string, count: number): Promise<Ordered[]> {
  const runs: Ordered[] = []
  while (runs.length < count) runs.push(await reports.order(tenant))
  return runs
}

/** Waits until the pages show nothing unfinished, and returns all that they show. */
async function outcomes(reports: Reports, runs: Ordered[], drains: boolean): Promise<string[]> {
  let shown = new Set<string>()
  await until('the runs have ended', async () => {
    if (drains) await runtimeOf(reports.app).drainAll(600_000)
    shown = new Set(await Promise.all(runs.map(reports.shown)))
    return !shown.has('queued') && !shown.has('running')
  })
  return [...shown]
}

async function fenceOf({ app }: Reports, name: string): Promise<number> {
  return (await app.store.lock(name).tryAcquire({ ttlMs: 100 }))!.fence
}

it('D1: after a standby has taken over without the last 50 runs, no id, fence or token means anything else', async () => {
  const postgres = await startReplicatedPostgres({ synchronous: false })
  onTestFinished(postgres.close)
  const [started, drained] = [open(postgres.url, 'started'), open(postgres.url, 'drained')]
  const both = [started, drained]
  const orderInBoth = (tenant: string, count: number): Promise<Ordered[][]> =>
    Promise.all(both.map((reports) => order(reports, tenant, count)))
  const outcomesOf = (runs: Ordered[][]): Promise<string[][]> =>
    Promise.all(both.map((reports, place) => outcomes(reports, runs[place]!, reports === drained)))
  await started.app.start()
  const kept = await orderInBoth('kept', 2)
  await outcomesOf(kept)
  await replicated(postgres.url)

  postgres.cutReplication()
  const lost = await orderInBoth('lost', 25)
  const lostFence = await fenceOf(started, 'lost')
  const { history } = await started.job.readOutput(kept[0]![0]!.id)
  await postgres.failOver()
  // each of the pools' old connections may fail once
  for (const { job } of both)
    await until('the pool has recovered', () =>
      Promise.all(Array.from({ length: 10 }, () => job.get(1))).then(() => true),
    )

  expect((await started.job.readOutput(kept[0]![0]!.id)).history).not.toBe(history)
  const later = await orderInBoth('later', 25)
  expect(await outcomesOf(later)).toEqual([['later'], ['later']])
  expect(await outcomesOf(lost)).toEqual([['gone'], ['gone']])
  expect(await outcomesOf(kept)).toEqual([['kept'], ['kept']])
  expect(new Set([kept, lost, later].flat(2).map(({ id }) => id)).size).toBe(104)
  expect(await fenceOf(started, 'later')).toBeGreaterThan(lostFence)
}, 600_000)

describe('after a move by logical replication', () => {
  let server: ThrowawayPostgres
  let old: Ordered[]
  let highest: { id: number; fence: number }
  const urlOf = (name: string): string => Object.assign(new URL(server.url), { pathname: `/${name}` }).href
  const production = { MILLRACE_ENVIRONMENT: 'production' }

  async function millrace(database: string, ...words: string[]): Promise<void> {
    const { code, err } = await run(words, { env: { DATABASE_URL: urlOf(database) } })
    expect({ code, err }).toEqual({ code: 0, err: '' })
  }

  async function copyOfMoved(name: string): Promise<string> {
    await ask(server.url, `create database ${name} template moved`)
    return urlOf(name)
  }

  beforeAll(async () => {
    server = await startThrowawayPostgres({ wal_level: 'logical', wal_retrieve_retry_interval: 10 })
    const [source, target] = [urlOf('source'), urlOf('moved')]
    await ask(server.url, 'create database source')
    await migrateDatabase(source)
    await ask(server.url, 'create database moved template source')
    await ask(
      target,
      'truncate millrace.installation, millrace.ancestry, millrace.migrations, millrace.scans, millrace.streams cascade',
    )

    const reports = openReports(source)
    old = await order(reports, 'old', 3)
    await outcomes(reports, old, true)
    // the highest numbers are more than a jump above those of the rows that are left
    await ask(
      source,
      `select setval('millrace.messages_id_seq', 200 * 16384 - 1), setval('millrace.lock_fence', 5e6::bigint)`,
    )
    const { offset } = await reports.app.store.stream('orders').publish({ type: 'made', data: 1 })
    await saveOffset(reports.app.store.db, { stream: 'orders', consumer: 'billing' }, offset)
    const { id } = await reports.app.store.queue('mail').send({ data: 1 })
    highest = { id, fence: await fenceOf(reports, 'forgotten') }
    await reports.app.close()
    await ask(source, `delete from millrace.messages where id = ${id}`, 'delete from millrace.locks')

    // each table takes a worker of its own, so the empty ones are left out
    const tables = await ask(
      source,
      `select c.oid::regclass::text from pg_class c
        where c.relnamespace = 'millrace'::regnamespace and c.relkind = 'r' and pg_relation_size(c.oid) > 0`,
    )
    await ask(
      source,
      `create publication move for table ${tables.join(', ')}`,
      `select pg_create_logical_replication_slot('move', 'pgoutput')`,
    )
    await ask(
      target,
      `create subscription move connection '${source}' publication move with (create_slot = false)`,
    )
    const copying = `select 1 from pg_subscription_rel where srsubstate not in ('s', 'r')`
    await until('all tables are copied', async () => (await ask(target, copying)).length === 0)
    await ask(target, 'drop subscription move')
  }, 600_000)
  afterAll(() => server.close())

  async function expectNewNumbers(reports: Reports, drains: boolean): Promise<void> {
    const later = await order(reports, 'later', 3)
    expect(await outcomes(reports, later, drains)).toEqual(['later'])
    expect(await outcomes(reports, old, drains)).toEqual(['old'])
    expect(Math.min(...later.map(({ id }) => id))).toBeGreaterThan(highest.id)
    expect(await fenceOf(reports, 'forgotten')).toBeGreaterThan(highest.fence)
    await reports.app.store.queue('new').send({ data: 1 })
    await reports.app.store.stream('new').publish({ type: 'made', data: 1 })
    expect(await sequences(reports.app.store.db)).toMatchObject([{ level: 'ok' }])
  }

  it('D1: doctor names the sequences, and after migrate and adopt, new runs have ids and steps of their own', async () => {
    const reports = open(await copyOfMoved('adopted'))
    const [finding] = await sequences(reports.app.store.db)
    expect(finding?.level).toBe('fail')
    expect(finding?.text).toMatch(/lock_fence, messages_id_seq, queues_id_seq.*Run `millrace migrate`/)
    await millrace('adopted', 'migrate')
    await millrace('adopted', 'adopt', '--keep-identity')
    expect(await offsets(reports.app.store.db)).toMatchObject([{ level: 'ok' }])
    await reports.app.start()
    await expectNewNumbers(reports, false)
  })

  it('D1: a database that passes for the original needs no command, even if only drains work on it', async () => {
    const url = await copyOfMoved('named')
    await ask(
      url,
      `update millrace.installation set environment = 'production', database_identity = millrace.database_identity()`,
    )
    await expectNewNumbers(open(url, 'report', production), true)
  })
})
