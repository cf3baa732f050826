// A real Postgres with few connections, and a role that is no superuser. Each invocation has connections of its own.
import { sql } from 'drizzle-orm'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest'
import { inTransactionOf } from '../../../src/postgres/db/adapters/in-transaction-of.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { grantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { aroundStatements } from '../../../src/runtime/drains/around-statements.ts'
import type { Wake } from '../../../src/runtime/edge/wake-queue.ts'
import type { Declare } from '../edge/support/driven-app.ts'
import { driveDatabase, type DrivenDatabase } from '../edge/support/driven-database.ts'
import { DrivenPlatform, type PlatformOptions } from '../edge/support/driven-platform.ts'
import { expectEachOnce, numbered } from '../edge/support/use-platform.ts'
import { withCron, withObjects } from '../edge/support/ways.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { hasPgBouncer, startPgBouncer } from '../../support/pgbouncer.ts'
import { startThrowawayPostgres, type ThrowawayPostgres } from '../../support/throwaway-postgres.ts'

/** Without the three for superusers, and the test's own. */
const allowed = 20

let server: ThrowawayPostgres
let database: DrivenDatabase
let appUrl: string
let started: DrivenPlatform
const others: pg.Client[] = []

beforeAll(async () => {
  server = await startThrowawayPostgres({ max_connections: allowed + 4 })
  await migrateDatabase(server.url)
  database = await driveDatabase(server.url)
  const admin = new pg.Client(server.url)
  await admin.connect()
  await admin.query(`create role shop login password 'shop'; ${grantStatements('shop').join(';')};
    create table public.ledger (line text); grant all on public.ledger, public.driven_time to shop`)
  await admin.end()
  appUrl = Object.assign(new URL(server.url), { username: 'shop', password: 'shop' }).href
})
afterEach(async () => {
  await started.close()
  await closeOthers()
  await database.sql(
    `alter role shop connection limit -1; alter database ${nameOf(appUrl)} connection limit -1; delete from public.ledger`,
  )
  await database.empty()
})
afterAll(async () => {
  await database.close()
  await server.close()
})

function nameOf(url: string): string {
  return new URL(url).pathname.slice(1)
}

/** As the rest of the app does. Stops at the first refusal, and returns how many it got. */
async function openOthers(most = Infinity): Promise<number> {
  for (let count = 0; ; count++) {
    const client = new pg.Client(appUrl)
    if (
      count === most ||
      !(await client.connect().then(
        () => true,
        () => false,
      ))
    )
      return count
    others.push(client)
  }
}

async function closeOthers(): Promise<void> {
  await Promise.all(others.splice(0).map((client) => client.end()))
}

/** Statements and transactions have a connection each, which stay open until the invocation ends. */
function start(options: PlatformOptions, url = appUrl): DrivenPlatform {
  const open: DrivenDatabase['open'] = (route) => {
    if (route === undefined) return database.open()
    const [own, library] = [1, 2].map(() => createNodePostgresDb({ url, maxConnections: 1, idleMs: 0 })) as [
      Db,
      Db,
    ]
    started.processes.at(-1)!.onEnd(() => started.time.hold(Promise.all([own.close(), library.close()])))
    return {
      ...aroundStatements(own, (request) => route('', () => database.onTime(request))),
      pool: { ...own.pool!, size: 2, hasOneSession: false },
      transaction: (work) => database.onTime(() => library.transaction(work)),
      batch: (work) => database.onTime(() => library.batch(work)),
      close: async () => {},
    }
  }
  return (started = new DrivenPlatform({ ...database, open }, options))
}

const book = (line: unknown) => sql`insert into public.ledger values (${String(line)})`
const ledger = async (): Promise<unknown[]> =>
  (await database.sql('select line from public.ledger order by line')).map(({ line }) => line)
const refusals = (): unknown[] =>
  started.logs.filter(({ facts }) => /no connections left/.test(String((facts as { err?: unknown }).err)))

const backlog: Declare = (app) =>
  void app.job('sync', { maxAttempts: 1, localConcurrency: 2 }, async ({ data, step }) => {
    await step.transaction('book', async (tx) => void (await tx.execute(book(data))))
    await new Promise((resolve) => setTimeout(resolve, 4_000))
  })

/** Runs a backlog to its end. Returns the most drains and connections at once. */
async function workOff(
  platform: DrivenPlatform,
  count: number,
): Promise<{ drains: number; connections: number }> {
  await platform.store.queue('sync').sendMany(numbered(count))
  const most = { drains: 0, connections: 0 }
  for (let open = count; open > 0 && platform.now < 120_000; await platform.advance(250)) {
    const [now] = await platform.sql<typeof most & { open: number }>(`select
      (select count(*)::integer from millrace.drain_slots where slot > 0 and until > now()) as drains,
      (select count(*)::integer from pg_stat_activity where usename = 'shop') as connections,
      (select count(*)::integer from millrace.messages) as open`)
    most.drains = Math.max(most.drains, now!.drains)
    most.connections = Math.max(most.connections, now!.connections)
    open = now!.open
  }
  expect(await ledger()).toHaveLength(count)
  expect(await platform.sql('select from millrace.messages')).toEqual([])
  return most
}

it.for([
  { limit: 'max_connections', most: allowed, statement: () => 'select' },
  { limit: "the role's limit", most: 14, statement: () => 'alter role shop connection limit 14' },
  {
    limit: "the database's limit",
    most: 14,
    statement: () => `alter database ${nameOf(appUrl)} connection limit 15`,
  },
])('N6: a backlog leaves a share of $limit to the app, and is worked off', async ({ most, statement }) => {
  const platform = start({ ...withObjects, subrequests: 1_000, app: backlog })
  await platform.sql(statement())
  const { drains, connections } = await workOff(platform, 24)
  expect(drains).toBeGreaterThan(1)
  expect(drains).toBeLessThanOrEqual(most / 4)
  expect(connections).toBeLessThanOrEqual(0.75 * most)
  expect(refusals()).toEqual([])
})

it.for([
  ['objects', { ...withObjects, subrequests: 1_000 }],
  ['a cron', withCron],
] as const)(
  'N6: one drain works although the app has most connections, and calls no other: %s',
  async ([, way]) => {
    const platform = start({ ...way, app: backlog })
    await openOthers(allowed - 4)
    const wakes: Wake[] = []
    platform.queue.copies = (wake) => (wakes.push(wake), [0])
    expect((await workOff(platform, 6)).drains).toBe(1)
    expect(wakes.filter(({ help }) => help)).toEqual([])
    expect(platform.processes.filter(({ name }) => name.startsWith('request'))).toEqual([])
  },
)

it('N6: work that a drain had to leave starts without a further write, after the only other one was killed', async () => {
  const platform = start({ ...withObjects, subrequests: 1_000, app: backlog })
  await openOthers(allowed - 4)
  await platform.sql(
    `insert into millrace.drain_slots (slot, drain, until) values (1, gen_random_uuid(), now() + interval '3 s')`,
  )
  await platform.store.queue('sync').send({ data: 0 })
  await platform.advance(2_500)
  expect(await ledger()).toEqual([])
  await platform.advance(2_500)
  expect(await ledger()).toEqual(['0'])
})

it.runIf(hasPgBouncer)(
  'behind a pooler at any address, a backlog spreads although Postgres is almost full',
  async () => {
    const pooler = await startPgBouncer(appUrl)
    onTestFinished(pooler.close)
    const platform = start({ ...withObjects, subrequests: 1_000, app: backlog }, pooler.through(appUrl))
    await openOthers(allowed - 4)
    expect((await workOff(platform, 20)).drains).toBeGreaterThanOrEqual(7)
  },
)

it('Q9: refused connections cost no attempt of a job, a step or a delivery', async () => {
  const pool = new pg.Pool({ connectionString: appUrl, idleTimeoutMillis: 0 })
  onTestFinished(() => pool.end())
  const ownClient = {
    transaction: <T>(work: (tx: pg.PoolClient) => Promise<T>) =>
      started.time.hold(inTransactionOf(pool, work)),
  }
  const once = { maxAttempts: 1 }
  const names = ['batch', 'call', 'handler', 'own client', 'transaction', 'unawaited']
  const platform = start({
    queue: {},
    budgetMs: 800_000,
    app(app) {
      const write = (line: string) => app.store.transaction(async (tx) => void (await tx.execute(book(line))))
      app.job('transaction', once, ({ step }) =>
        step.transaction('it', async (tx) => void (await tx.execute(book('transaction')))),
      )
      app.job(
        'unawaited',
        once,
        ({ step }) => void step.transaction('it', async (tx) => void (await tx.execute(book('unawaited')))),
      )
      app.job('batch', once, ({ step }) => step.batch('it', (tx) => [tx.execute(book('batch'))]))
      app.job('own_client', once, ({ step }) =>
        step.transaction(
          'it',
          ownClient,
          async (tx) =>
            void (await (tx as pg.PoolClient).query(`insert into public.ledger values ('own client')`)),
        ),
      )
      app.job('call', once, ({ step }) => step.run('it', () => write('call')))
      app.job('handler', once, () =>
        write('handler').catch((cause: unknown) => Promise.reject(new Error('no', { cause }))),
      )
      app.job('elsewhere', once, () => started.time.hold(pool.query('select')))
    },
  })
  await platform.sql('alter role shop connection limit 1')
  await platform.webhook('shop', once)
  for (const name of [...names, 'elsewhere'])
    await platform.quietStore.queue(name.replace(' ', '_')).send({ data: 0, ...once })
  await platform.publish(numbered(1))
  await platform.advance(20_000)
  expect(await ledger()).toEqual([])
  expect(refusals().length).toBeGreaterThan(2 * names.length)
  expect(refusals().length).toBeLessThan(15 * names.length)

  await platform.sql('alter role shop connection limit -1')
  await platform.advance(15_000)
  expect(await ledger()).toEqual(names)
  expect(await platform.sql('select distinct attempts from millrace.steps')).toEqual([{ attempts: 1 }])
  // Millrace can't know which database that client is for
  expect(
    await platform.sql(
      `select q.name from millrace.runs r join millrace.queues q on q.id = r.queue_id where r.state = 'failed'`,
    ),
  ).toEqual([{ name: 'elsewhere' }])
  expectEachOnce(platform.endpoints.at('shop'), 1)
})
