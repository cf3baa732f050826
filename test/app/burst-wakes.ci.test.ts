import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { App } from '../../src/app/entries/node-app.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import type { DirectConnection } from '../../src/postgres/db/port.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { useApps } from './support/apps.ts'

const apps = useApps()
const onlyWakes = { MILLRACE_POLL_MIN_MS: '3600000', MILLRACE_POLL_MAX_MS: '3600000' }
/** Shorter than the 30 seconds after which an announced publish is polled for. */
const patience = { timeout: 20_000 }
let count = 0

type Kind = 'send' | 'publish'
type Write = (data: string, tx: never) => Promise<unknown>

function declare(app: App, name: string, kind: Kind, done: string[] = []): Write {
  const events = app.stream<{ made: string }>(name)
  const job = app.job<string>(name, {}, ({ data }) => void done.push(data))
  app.job(`${name}-made`, { on: events.on('made') }, ({ data }) => void done.push(data))
  return (data, tx) =>
    kind === 'send' ? job.send(data, { tx }) : events.publish({ type: 'made', data }, { tx })
}

function poolOn(url: string): pg.Pool {
  const pool = new pg.Pool({ connectionString: url, max: 13 }).on('error', () => {})
  onTestFinished(() => pool.end())
  return pool
}

/** A started worker that never polls, and a web process whose own sessions the test can end for good. */
async function open(kind: Kind) {
  const name = `burst${++count}`
  const done: string[] = []
  const logged: string[] = []
  const log = { ...silentLog, info: (_facts: object, message: string) => void logged.push(message) }
  const worker = apps.create({ log }, onlyWakes)
  declare(worker, name, kind, done)
  await worker.start()
  await vi.waitUntil(() => logged.includes('Listening for notifications'), patience)

  const db = createNodePostgresDb({ url: apps.url() })
  onTestFinished(() => db.close())
  const sessions: DirectConnection[] = []
  const connectDirect = async () => {
    const session = await db.connectDirect()
    sessions.push(session)
    return session
  }
  const write = declare(apps.create({ db: { ...db, connectDirect } }), name, kind)
  const pool = poolOn(apps.url())
  const rolledBack = (): Promise<unknown> =>
    drizzle({ client: pool })
      .transaction(async (tx) => {
        await write('rolled back', tx as never)
        tx.rollback()
      })
      .catch(() => {})
  const burst = (): Promise<unknown> => Promise.all(Array.from({ length: 12 }, rolledBack))

  /** Writes in a burst, until a transaction is told its id instead of notifying. Returns its commit. */
  async function writeInBurst(data: string): Promise<() => Promise<unknown>> {
    const client = await pool.connect()
    const query = vi.spyOn(client, 'query')
    for (;;) {
      await burst()
      await client.query('begin')
      await write(data, client as never)
      const [, toldId] = JSON.parse(query.mock.settledResults.at(-1)!.value.rows[0].row)
      if (toldId) return () => client.query('commit').finally(() => client.release())
      await client.query('rollback')
    }
  }
  return { name, done, db, sessions, pool, write, burst, writeInBurst }
}

describe.each(['send', 'publish'] as const)("in a burst of callers' transactions with %s", (kind) => {
  it('N6: one that commits long after the burst, and after its database was closed, wakes the worker', async () => {
    const { done, db, sessions, writeInBurst } = await open(kind)
    const commit = await writeInBurst('late')
    const session = sessions.at(-1)!
    const ended = new Promise((resolve) => session.onClose(resolve))
    // without the requests to poll again, so that only the wake itself can start the job
    const query = session.query.bind(session)
    const asked = vi
      .spyOn(session, 'query')
      .mockImplementation((text, values) => query(text, values!.with(1, '[]')))
    await db.close()
    await vi.waitUntil(() => asked.mock.calls.length > 20, patience)
    await commit()
    await expect.poll(() => done, patience).toEqual(['late'])
    await ended
  })

  it('N5: the worker finds a commit whose process ends right after it', async () => {
    const { done, db, sessions, writeInBurst } = await open(kind)
    const commit = await writeInBurst('last')
    const session = sessions.at(-1)!
    const query = session.query.bind(session)
    await new Promise((ended) =>
      vi.spyOn(session, 'query').mockImplementation(async (text, values) => {
        if (!values![1]!.includes('again')) return query(text, values)
        await query(text, values)
        await Promise.all([commit(), db.close()]).then(ended)
        throw new Error('the process has ended')
      }),
    )
    await expect.poll(() => done, patience).toEqual(['last'])
  })
})

it('a transaction on another database notifies there, also in a burst', async () => {
  const { write, writeInBurst } = await open('send')
  const other = await createMigratedDatabase()
  onTestFinished(() => other.drop())
  const client = await poolOn(other.url).connect()
  onTestFinished(() => client.release())
  const heard: unknown[] = []
  await client.on('notification', ({ payload }) => heard.push(payload)).query('listen "millrace.wake"')
  const commit = await writeInBurst('here')
  await client.query('begin')
  await write('there', client as never)
  await client.query('commit')
  await commit()
  await expect.poll(() => heard, patience).toEqual([expect.stringMatching(/^q\d+$/)])
})

it('transactions that come one after the other, or have many writes, notify by themselves', async () => {
  const { done, sessions, pool, write } = await open('send')
  for (let n = 0; n < 15; n++)
    await drizzle({ client: pool }).transaction((tx) => write('alone', tx as never))
  const client = await pool.connect()
  await client.query('begin')
  await Promise.all(Array.from({ length: 15 }, () => write('many', client as never)))
  await client.query('commit').finally(() => client.release())
  await expect.poll(() => done, patience).toHaveLength(30)
  expect(sessions).toEqual([])
})
