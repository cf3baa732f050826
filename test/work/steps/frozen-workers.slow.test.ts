import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { sql } from 'drizzle-orm'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { missingRights } from '../../../src/work/steps/stop-transaction.ts'
import { appWith } from '../../app/support/apps.ts'
import { hasPackage } from '../../postgres/orms/support/other-packages.ts'
import { compiled } from '../../support/compiled.ts'
import { hasPgBouncer, startPgBouncer } from '../../support/pgbouncer.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'
import { extent } from '../../support/extent.ts'
import { ended } from './support/app-hosts.ts'
import { poolFor } from './support/clients.ts'

const others = [hasPackage('typeorm') && 'typeorm', hasPackage('@prisma/client') && 'prisma'].filter(Boolean)
const points = ['function', 'result', 'saved']
const names = [
  ...['own', 'pg', 'drizzle', 'kysely', 'knex', 'postgres-js', 'drizzle-postgres-js', ...others].flatMap(
    // the short form freezes the first two clients at every point, and each other one at one
    (client, n) => extent(n < 2 ? points : [points[n % 3]], points).map((point) => `${client}.${point}`),
  ),
  ...['serializable', 'saved-serializable', 'cancelled'].map((point) => `own.${point}`),
]

/** A row for each job, and a lock that holds up steps once they are saved. The app's role is no superuser. */
async function createBank() {
  const { url, ownerUrl, role, drop } = await createRuntimeRole()
  onTestFinished(drop)
  const pool = poolFor(ownerUrl, 2).on('error', () => {})
  const query = async (text: string, values?: unknown[]) => (await pool.query(text, values)).rows
  await query(`create table public.accounts (name text primary key, writers text[] default '{}');
    insert into public.accounts select unnest('{${names.join()}}'::text[]);
    analyze public.accounts;
    grant all on public.accounts to ${role};
    create function public.pass_gate() returns trigger language plpgsql
      as 'begin perform pg_advisory_xact_lock_shared(1); return null; end';
    create trigger pass_gate after insert on millrace.steps for each row when (new.name = 'write') execute function public.pass_gate()`)
  const gate = await pool.connect()
  onTestFinished(() => gate.release())
  await gate.query('select pg_advisory_lock(1)')
  const sessions = (condition: string) =>
    query(`select from pg_stat_activity where datname = current_database() and ${condition}`)
  return { url, query, sessions, open: () => gate.query('select pg_advisory_unlock(1)') }
}

/** The same jobs in this process. */
function declare(url: string, jobs: string[]) {
  const app = appWith({ DATABASE_URL: url })
  const jobOf = (name: string) =>
    app.job(name, { concurrency: 1 }, ({ step }) =>
      step.transaction('write', async (tx) => {
        await tx.execute(sql`update public.accounts set writers = writers || '{next}' where name = ${name}`)
      }),
    )
  return { app, jobs: jobs.map((name) => ({ name, job: jobOf(name) })) }
}

/** Works on the app's jobs, and returns a function that stops that. */
async function succeed(app: App, way: string): Promise<() => Promise<unknown>> {
  if (way !== 'drains') return app.start().then(() => () => app.close())
  let isOver = false
  const draining = (async (): Promise<void> => {
    for (; !isOver; await pause(50)) await runtimeOf(app).drainAll(600_000)
  })()
  const stop = (): Promise<void> => ((isOver = true), draining)
  onTestFinished(stop)
  return stop
}

/** Starts a worker, and lets it take a run of each job, up to its lock of the job's row. */
async function startWorker(url: string, jobs: string[]) {
  const child = spawn(process.execPath, [compiled('test/work/steps/support/frozen-process.ts'), ...jobs], {
    env: { DATABASE_URL: url, TEST_ORM_PACKAGES: process.env.TEST_ORM_PACKAGES },
  })
  const exited = once(child, 'exit')
  onTestFinished(async () => void (child.kill('SIGKILL'), await exited))
  let said = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (said += String(text)))
  const crashed = exited.then(() => Promise.reject(new Error(`the worker has ended: ${said}`)))
  const whileAlive = (work: () => Promise<unknown>) => Promise.race([work(), crashed])
  await whileAlive(async () => expect.poll(() => said).toContain('started'))
  const { app, jobs: runs } = declare(url, jobs)
  const sent = []
  // the tests end these leases themselves
  for (const run of runs) sent.push({ ...run, ...(await run.job.send('first', { leaseMs: 600_000 })) })
  await whileAlive(async () => expect.poll(() => said.match(/locked/g)).toHaveLength(jobs.length))
  return { child, app, runs: sent, whileAlive }
}

const expire = "update millrace.messages set due_at = now() where state = 'leased'"

describe.each([
  ['a started app', false],
  ['drains', hasPgBouncer],
])('with a successor in %s (pooled: %s)', (way, isPooled) => {
  it('R28: a frozen worker loses its transactions with its leases, and commits nothing when it thaws', async () => {
    const { query, sessions, open, ...bank } = await createBank()
    const pooler = isPooled ? await startPgBouncer(bank.url, 50) : undefined
    onTestFinished(() => pooler?.close())
    const { child, app, runs, whileAlive } = await startWorker(pooler?.through(bank.url) ?? bank.url, names)
    await query(expire)
    child.stdin.write('go on\n')
    const atGate = names.filter((name) => /saved|result/.test(name))
    await expect.poll(() => sessions("wait_event = 'advisory'")).toHaveLength(atGate.length)
    child.kill('SIGSTOP')
    await open()
    await expect.poll(() => sessions("wait_event = 'ClientWrite'")).not.toEqual([])
    const cancelled = runs.at(-1)!
    await cancelled.job.cancel(cancelled.id)
    cancelled.id = (await cancelled.job.send('next')).id

    const stop = await succeed(app, way)
    for (const { job, id } of runs) expect(await ended(job, id)).toMatchObject({ state: 'succeeded' })
    await stop()
    child.kill('SIGCONT')
    // each job runs one at a time, so its frozen attempt has ended before this one
    const sender = declare(bank.url, names)
    await whileAlive(async () => {
      for (const { job } of sender.jobs) await job.send('again')
      await expect.poll(() => query("select from public.accounts where 'again' <> all (writers)")).toEqual([])
    })
    expect(await query('select distinct writers from public.accounts')).toEqual([
      { writers: ['next', 'again'] },
    ])
  })
})

it("R28: a run that waits for a cancelled run's locks gets them once the lease of that one is over", async () => {
  const { url, query, sessions, open } = await createBank()
  const { child, app, runs } = await startWorker(url, ['own.cancelled'])
  const { job, id } = runs[0]!
  child.kill('SIGSTOP')
  await open()
  await job.cancel(id)
  const next = await job.send('next', { leaseMs: 600_000 })
  await app.start()
  await expect.poll(() => sessions("wait_event = 'transactionid'")).toHaveLength(1)
  const renew = `select millrace.extend_messages('own.cancelled', array[id], array[lease_token], null)
    from millrace.messages where id = ${next.id}`
  await query(renew)
  expect(await sessions(`application_name like 'run ${id} %'`)).toHaveLength(1)
  await query('update millrace.stopping_runs set until = now()')
  await query(renew)
  expect(await ended(job, next.id)).toMatchObject({ state: 'succeeded' })
})

it.each(['own.saved', 'own.saved-serializable'])(
  'R28: a cancellation that waits for a frozen commit goes on after the lease (%s)',
  async (name) => {
    const { url, query, sessions, open } = await createBank()
    const { child, runs } = await startWorker(url, [name])
    const { job, id } = runs[0]!
    // only a run that has saved before makes a cancellation wait above READ COMMITTED
    await query(`${expire}; update millrace.messages set headers = '{"millrace-steps": "1"}'`)
    child.stdin.write('go on\n')
    await expect.poll(() => sessions("wait_event = 'advisory'")).toHaveLength(1)
    child.kill('SIGSTOP')
    await open()
    await expect.poll(() => sessions(`application_name like 'run %' and state <> 'active'`)).toHaveLength(1)
    const cancelling = job.cancel(id)
    await expect.poll(() => sessions("wait_event_type = 'Lock'")).toHaveLength(1)
    await query('select millrace.sweep_queues(10, null)')
    await cancelling
    expect(await job.get(id)).toMatchObject({ state: 'cancelled' })
    expect(await query("select from public.accounts where writers <> '{}'")).toEqual([])
  },
)

it('R28: a transaction stays while its lease lasts, while a caller locks its run, and while Postgres works on its save', async () => {
  const { url, query, sessions, open } = await createBank()
  const { child, runs } = await startWorker(url, ['pg.saved'])
  const { job, id } = runs[0]!
  const sweep = () =>
    query('select millrace.sweep_queues(10, null), millrace.end_lost_transactions(id) from millrace.queues')
  const marked = `select pid from pg_stat_activity where datname = current_database() and application_name like 'run %'`
  const before = await query(marked)
  await sweep()
  await query(expire)
  const caller = await poolFor(url, 1)
    .on('error', () => {})
    .connect()
  try {
    await caller.query('begin')
    await job.signal(id, 'hello', 1, { tx: caller })
    await sweep()
  } finally {
    await caller.query('rollback').finally(() => caller.release())
  }
  child.stdin.write('go on\n')
  await expect.poll(() => sessions("wait_event = 'advisory'")).toHaveLength(1)
  await sweep()
  expect(await query(marked)).toEqual(before)
  await open()
  await expect
    .poll(() => query("select writers from public.accounts where name = 'pg.saved'"))
    .toEqual([{ writers: ['first'] }])
  expect(await query('select attempts from millrace.steps where name = $1', ['write'])).toEqual([
    { attempts: 1 },
  ])
})

it('R2 R28: a login that takes another role ends its own transactions, and keeps that role', async () => {
  const { url, query, sessions } = await createBank()
  const role = new URL(url).username
  const username = `${role}_login`
  await query(
    `create role ${username} login password 'secret' in role ${role}; alter role ${username} set role ${role}`,
  )
  onTestFinished(async () => void (await query(`drop role ${username}`)))
  const loginUrl = Object.assign(new URL(url), { username, password: 'secret' }).href
  const marked = () => sessions("application_name like 'run %'")
  const { child } = await startWorker(loginUrl, ['pg.function'])
  child.kill('SIGSTOP')
  const app = appWith({ DATABASE_URL: loginUrl })
  expect([await marked(), await missingRights(app.store.db)]).toEqual([[{}], []])
  await query(expire)
  const { rows } = await poolFor(loginUrl, 1).query('select millrace.sweep_queues(10, null), current_user')
  expect(rows).toMatchObject([{ current_user: role }])
  await expect.poll(marked).toEqual([])

  const job = app.job('hangs', {}, ({ step }) =>
    step.transaction('sleep', (tx) => tx.execute(sql`select pg_sleep(600)`), {
      timeoutMs: 1_000,
      maxAttempts: 1,
    }),
  )
  await app.start()
  await ended(job, (await job.send()).id)
  await expect.poll(marked).toEqual([])
})
