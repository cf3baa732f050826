import { eq } from 'drizzle-orm'
import { drizzle as drizzleOnPg } from 'drizzle-orm/node-postgres'
import { drizzle as drizzleOnPostgresJs } from 'drizzle-orm/postgres-js'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import postgres from 'postgres'
import { describe, expect, it, onTestFinished } from 'vitest'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import type { Transaction } from '../../src/millrace.ts'
import { jobRuns } from '../../src/postgres/schema/job-runs.ts'
import { useApps } from '../app/support/apps.ts'
import { startReceiver } from '../support/receiver.ts'
import { orms } from './support/orms.ts'

const apps = useApps()

it("Q3: a serverless app stays alive until it has delivered what an ORM's transaction published", async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  const orm = orms.Kysely!(apps.url())
  onTestFinished(() => orm.close())
  const app = apps.create()
  const orders = app.stream('orders')
  await app.store.webhooks.create({ stream: 'orders', url: receiver.url })
  const { env } = runtimeOf(app).open()
  const work: Promise<unknown>[] = []
  runtimeOf(app).setHost(() => ({ env, waitUntil: (promise) => void work.push(promise) }))

  await orm.transaction((tx) => orders.publish({ type: 'made', data: 1 }, { tx }))
  await Promise.all(work)

  expect(receiver.requests).toHaveLength(1)
})

it.runIf('TypeORM' in orms)("R2: a step commits once in a transaction of TypeORM's data source", async () => {
  const orm = orms.TypeORM!(apps.url())
  onTestFinished(() => orm.close())
  // it has to be initialized
  await orm.transaction(async () => {})
  const app = apps.create()
  const ledger = app.stream('ledger')
  let tries = 0
  const job = app.job('book', {}, ({ step }) =>
    step.transaction(
      'write',
      orm.source,
      async (tx) => {
        await ledger.publish({ type: 'booked', data: ++tries }, { tx: tx as Transaction })
        if (tries === 1) throw new Error('undo')
      },
      { backoff: { baseMs: 0 } },
    ),
  )
  await app.start()
  const { id } = await job.send()
  await expect.poll(async () => (await job.get(id))?.state, { timeout: 60_000 }).toBe('succeeded')
  expect((await app.store.stream('ledger').read()).events).toMatchObject([{ data: 2 }])
})

it.each(Object.keys(orms))('R14: cancelAll commits or rolls back with a transaction of %s', async (kind) => {
  const orm = orms[kind]!(apps.url())
  onTestFinished(() => orm.close())
  const job = apps.create().job('sync', {}, () => {})
  const { id } = await job.send(null, { key: kind, delayMs: 3_600_000 })
  const undo = new Error('undo')
  const undone = orm.transaction((tx) =>
    job.cancelAll({ key: kind }, { tx }).then(() => Promise.reject(undo)),
  )
  await expect(undone).rejects.toBe(undo)
  expect(await orm.transaction((tx) => job.cancelAll({ key: kind }, { tx }))).toBe(1)
  expect(await job.get(id)).toMatchObject({ state: 'cancelled' })
})

describe('the view job_runs', () => {
  /** A queued run whose data is a string that looks like JSON. */
  async function send(): Promise<number> {
    return (
      await apps
        .create()
        .job('render', {}, () => {})
        .send('42')
    ).id
  }

  it('has the same values in Drizzle on pg and on postgres.js', async () => {
    const id = await send()
    const [pool, client] = [
      new pg.Pool({ connectionString: apps.url() }).on('error', () => {}),
      postgres(apps.url()),
    ]
    onTestFinished(async () => void (await Promise.all([pool.end(), client.end()])))
    for (const db of [drizzleOnPg({ client: pool }), drizzleOnPostgresJs({ client })])
      expect(await db.select().from(jobRuns).where(eq(jobRuns.id, id))).toMatchObject([
        { id, state: 'queued', data: '42', createdAt: expect.any(Date), endedAt: null },
      ])
  })

  it('can be read by Kysely', async () => {
    const id = String(await send())
    const dialect = new PostgresDialect({
      pool: new pg.Pool({ connectionString: apps.url() }).on('error', () => {}),
    })
    const db = new Kysely<{ 'millrace.job_runs': { id: string; state: string } }>({ dialect })
    onTestFinished(() => db.destroy())
    const query = db
      .selectFrom('millrace.job_runs as run')
      .select(['run.id', 'run.state'])
      .where('run.id', '=', id)
    expect(await query.execute()).toEqual([{ id, state: 'queued' }])
  })

  it.runIf('Prisma' in orms)('can be read by Prisma', async () => {
    const id = BigInt(await send())
    const orm = orms.Prisma!(apps.url())
    onTestFinished(() => orm.close())
    const prisma = orm.source as unknown as {
      $queryRaw(text: TemplateStringsArray, ...values: unknown[]): unknown
    }
    expect(await prisma.$queryRaw`select * from millrace.job_runs where id = any(${[id]})`).toMatchObject([
      { id, state: 'queued', data: '42', created_at: expect.any(Date) },
    ])
  })
})
