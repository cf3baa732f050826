// The contract that every supported client passes, in each version of support/versions.ts.
import { readFileSync } from 'node:fs'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import type { Transaction } from '../../../src/millrace.ts'
import { useApps } from '../../app/support/apps.ts'
import { send } from '../../work/steps/support/clients.ts'
import { urlOf } from '../../support/database.ts'
import { extent } from '../../support/extent.ts'
import { orms, type Orm } from './support/orms.ts'
import { hasPackage } from './support/other-packages.ts'
import { checkoutVersions, clientNames, platformVersions, slowVersions } from './support/versions.ts'

const apps = useApps()
const repeatable = useApps()
const undo = new Error('undo')
let outside: pg.Client
let count = 0

beforeAll(async () => {
  outside = new pg.Client(apps.url()).on('error', () => {})
  await outside.connect()
  await outside.query('create table public.orders (job text, id text)')
  const strict = new URL(repeatable.url()).pathname.slice(1)
  await outside.query(`alter database ${strict} set default_transaction_isolation = 'repeatable read'`)
})
afterAll(() => outside.end())

/** A serverless app. It neither listens nor polls, so only a wake can start a run. */
function openShop(url = apps.url()) {
  const app = apps.create({}, { DATABASE_URL: url })
  const left: Promise<unknown>[] = []
  const { env } = runtimeOf(app).open()
  runtimeOf(app).setHost(() => ({ env, waitUntil: (work) => void left.push(work) }))
  const name = `receipt${++count}`
  const ran: unknown[] = []
  const receipt = app.job(name, {}, ({ data }) => void ran.push(data))
  async function settle(): Promise<void> {
    while (left.length > 0) await left.pop()
  }
  return {
    app,
    name,
    settle,
    async order(tx: Transaction, id: string): Promise<void> {
      await send(tx, `insert into public.orders values ('${name}', '${id}')`)
      await receipt.send(id, { tx })
    },
    async stored(): Promise<Record<'rows' | 'runs' | 'ran', unknown[]>> {
      const rows = await outside.query('select id from public.orders where job = $1', [name])
      const runs = await outside.query('select data from millrace.job_runs where job = $1', [name])
      return { rows: rows.rows.map(({ id }) => id), runs: runs.rows.map(({ data }) => data), ran }
    },
  }
}

const only = (...ids: string[]) => ({ rows: ids, runs: ids, ran: ids })

async function openOrm(kind: string, url: string): Promise<Orm> {
  const orm = orms[kind]!(url)
  // TypeORM has to be initialized
  await orm.transaction(async () => {})
  return orm
}

/** Returns what the consumer has committed. Its first two calls fail, and then it is rebuilt. */
async function consumeWith({ source: db }: Orm, url: string): Promise<unknown[]> {
  const { app, name, settle } = openShop(url)
  const [stream, written] = [app.stream(name), app.stream(`${name}-written`)]
  const write = (tx: unknown, data: unknown) =>
    written.publish({ type: 'written', data }, { tx: tx as Transaction })
  let failures = 2
  const consumer = app.consumer(
    name,
    {
      on: stream.on(),
      db,
      backoff: { baseMs: 0 },
      sendsInReplay: true,
      reset: ({ tx }) => write(tx, 'reset'),
    },
    async ({ events, tx }) => {
      for (const { data } of events) await write(tx, data)
      if (failures-- > 0) throw undo
    },
  )
  const { offsets } = await stream.publishMany(['a', 'b'].map((data) => ({ type: 'placed', data })))
  await consumer.reached(offsets[1]!)
  await consumer.reached(await consumer.rebuild())
  await settle()
  return (await written.read()).events.map(({ data }) => data)
}

describe.each(Object.keys(orms))('the contract of %s', (kind) => {
  let orm: Orm
  beforeAll(async () => void (orm = await openOrm(kind, apps.url())))
  afterAll(() => orm.close())

  it('Q3: a row and a run commit together, and the commit wakes the job', async () => {
    const { app, order, stored, settle } = openShop()
    // the drain of an app's first call could find the run without a wake
    await app.store.stream('first').publish({ type: 'opened', data: 1 })
    await settle()
    await orm.transaction(async (tx) => {
      await order(tx, 'a')
      expect(await stored()).toEqual(only())
    })
    await settle()
    expect(await stored()).toEqual(only('a'))
  })

  it('Q3: a rollback leaves neither', async () => {
    const { order, stored, settle } = openShop()
    await expect(orm.transaction((tx) => order(tx, 'a').then(() => Promise.reject(undo)))).rejects.toBe(undo)
    await settle()
    expect(await stored()).toEqual(only())
  })

  it('Q3: a savepoint rolls back only its own writes', async () => {
    const { order, stored, settle } = openShop()
    await orm.transaction(async (outer) => {
      const undone = orm.savepoint(outer, (tx) => order(tx, 'a').then(() => Promise.reject(undo)))
      await expect(undone).rejects.toBe(undo)
      await orm.savepoint(outer, (tx) => order(tx, 'b'))
    })
    await settle()
    expect(await stored()).toEqual(only('b'))
  })

  it('R2: a transaction step rolls back when it fails, and commits once', async () => {
    const { app, name, order, stored, settle } = openShop()
    const retries = { backoff: { baseMs: 0 } }
    const job = app.job(`${name}-import`, retries, async ({ step }) => {
      await step.transaction('order', orm.source, async (tx, { attempt }) => {
        await order(tx as Transaction, `attempt ${attempt}`)
        if (attempt === 1) throw undo
      })
      await step.run('replay', ({ attempt }) => (attempt === 1 ? Promise.reject(undo) : null))
    })
    const { id } = await job.send()
    await expect.poll(async () => (await job.get(id))?.state).toBe('succeeded')
    await settle()
    expect(await stored()).toEqual(only('attempt 2'))
  })

  it("C1 C4: a consumer's batch rolls back when it fails, commits once, and follows its reset", async () => {
    expect(await consumeWith(orm, apps.url())).toEqual(['a', 'b', 'reset', 'a', 'b'])
  })

  it.each([
    ['without', () => urlOf('postgres')] as const,
    // only an error differs between clients
    ...(kind === 'pg' ? [['with', repeatable.url] as const] : []),
  ])(
    "C3: a consumer blames no event for a client of another database, %s Millrace's tables",
    async (_, url) => {
      const other = await openOrm(kind, url())
      onTestFinished(() => other.close())
      const { app, name, settle } = openShop()
      const [stream, handler] = [app.stream(name), vi.fn<() => void>()]
      const patiently = { maxAttempts: 1, backoff: { baseMs: 3_600_000 } }
      const consumer = app.consumer(name, { on: stream.on(), db: other.source, ...patiently }, handler)
      const { offset } = await stream.publish({ type: 'placed', data: 'a' })
      await expect(consumer.reached(offset)).rejects.toMatchObject({
        message: expect.stringContaining('a client of another database'),
        details: { offset: null },
      })
      await settle()
      expect([await consumer.offset(), handler.mock.calls]).toEqual([0, []])
    },
  )
})

const all = Object.keys(orms)

// a project with other versions runs every client
describe.each(hasPackage('drizzle-orm') ? all : extent(['Drizzle on pg'], all))(
  'a consumer with %s',
  (kind) => {
    it('C4: without `sendsInReplay`, a rebuild only fails if it publishes, also in SQL', async () => {
      const orm = await openOrm(kind, apps.url())
      onTestFinished(() => orm.close())
      const { app, name } = openShop(apps.url())
      const stream = app.stream(name)
      let statement = 'select 1'
      const reset = ({ tx }) => send(tx, statement)
      const consumer = app.consumer(
        name,
        { on: stream.on(), db: orm.source, maxAttempts: 1, reset },
        () => {},
      )
      await consumer.reached((await stream.publish({ type: 'placed', data: 1 })).offset)
      await consumer.reached(await consumer.rebuild())
      statement = `select millrace.publish_event('${name}-written', 'written', '1')::text`
      await expect(consumer.reached(await consumer.rebuild())).rejects.toThrow('sendsInReplay')
    })

    it('C1 C4: rolls back, commits once and follows its reset if the default of the database is REPEATABLE READ', async () => {
      const strict = await openOrm(kind, repeatable.url())
      onTestFinished(() => strict.close())
      expect(await consumeWith(strict, repeatable.url())).toEqual(['a', 'b', 'reset', 'a', 'b'])
    })
  },
)

it('the manual lists exactly the clients and versions that run the contract', () => {
  const tested = [checkoutVersions, ...slowVersions, platformVersions].flatMap((versions) =>
    Object.entries(versions).map(
      ([name, version]) => `${clientNames[name]} ${/^(0\.)?\d+/.exec(version)![0]}`,
    ),
  )
  const page = readFileSync(new URL('../../../docs/reference/transactions.md', import.meta.url), 'utf8')
  const rows = /^\| client .*\n.*\n((?:\|.*\n)+)/m.exec(page)![1]!.trim().split('\n')
  const listed = rows.flatMap((row) => {
    const [, name, versions] = row.split('|').map((cell) => cell.trim())
    return versions!.split(', ').map((version) => `${name} ${version}`)
  })
  expect(listed.toSorted()).toEqual([...new Set(tested)].toSorted())
})
