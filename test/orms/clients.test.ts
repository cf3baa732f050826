// The contract that every supported client passes, in each version of support/versions.ts.
import { readFileSync } from 'node:fs'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import type { Transaction } from '../../src/millrace.ts'
import { useApps } from '../app/support/apps.ts'
import { send } from '../steps/support/clients.ts'
import { orms, type Orm } from './support/orms.ts'
import { checkoutVersions, clientNames, platformVersions, slowVersions } from './support/versions.ts'

const apps = useApps()
const undo = new Error('undo')
let outside: pg.Client
let count = 0

beforeAll(async () => {
  outside = new pg.Client(apps.url())
  await outside.connect()
  await outside.query('create table public.orders (job text, id text)')
})
afterAll(() => outside.end())

/** A serverless app. It neither listens nor polls, so only a wake can start a run. */
function openShop() {
  const app = apps.create()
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

describe.each(Object.keys(orms))('the contract of %s', (kind) => {
  let orm: Orm
  beforeAll(async () => {
    orm = orms[kind]!(apps.url())
    // TypeORM has to be initialized
    await orm.transaction(async () => {})
  })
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
})

it('the manual lists exactly the clients and versions that run the contract', () => {
  const tested = [checkoutVersions, ...slowVersions, platformVersions].flatMap((versions) =>
    Object.entries(versions).map(
      ([name, version]) => `${clientNames[name]} ${/^(0\.)?\d+/.exec(version)![0]}`,
    ),
  )
  const page = readFileSync(new URL('../../docs/operate/upgrade.md', import.meta.url), 'utf8')
  const rows = /^\| client .*\n.*\n((?:\|.*\n)+)/m.exec(page)![1]!.trim().split('\n')
  const listed = rows.flatMap((row) => {
    const [, name, versions] = row.split('|').map((cell) => cell.trim())
    return versions!.split(', ').map((version) => `${name} ${version}`)
  })
  expect(listed.toSorted()).toEqual([...new Set(tested)].toSorted())
})
