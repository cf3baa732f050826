// The example's Worker in workerd, on Postgres over Neon's protocol.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { sign } from 'hono/jwt'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { rootKey, useApps } from '../../app/support/apps.ts'
import { root } from '../docs/support/code-blocks.ts'
import { startWorkerd, withObjects } from '../../runtime/workerd/support/workerd.ts'
import { overNeon } from '../../support/database-routes.ts'
import { withKey } from '../../support/encryption.ts'

const folder = 'examples/hono-drizzle-neon'
const apps = useApps()

async function tablesOfExample(): Promise<string> {
  const kit = ['node_modules/drizzle-kit/bin.cjs', 'export', '--dialect=postgresql']
  const command = [...kit, `--schema=${folder}/src/schema.ts`]
  return (await promisify(execFile)(process.execPath, command, { cwd: root })).stdout
}

it('C1: the shop counts an order once, if it comes twice at once, and again when Millrace has forgotten it', async () => {
  const db = new pg.Client(apps.url())
  await db.connect()
  onTestFinished(() => db.end())
  const rowsOf = async (text: string): Promise<unknown[][]> =>
    (await db.query({ text, rowMode: 'array' })).rows
  // as on Neon; the tests' databases have none
  await db.query(`alter database ${db.database} set search_path to public; set search_path to public`)
  await db.query(await tablesOfExample())
  const secrets = { JWT_SECRET: 'test', MILLRACE_ROOT_KEY: rootKey, ...withKey }
  const bindings = { ...secrets, ...(await overNeon(apps.url())) }
  const entry = `${folder}/src/index.ts`
  const worker = await startWorkerd({ entry, name: 'shop', bindings, options: withObjects })
  onTestFinished(() => worker.close())
  const api = createClient({ url: `${(await worker.miniflare.ready).origin}/millrace`, key: rootKey })

  async function post(sub: string, order: object): Promise<[number, unknown]> {
    const headers = { authorization: `Bearer ${await sign({ sub }, 'test')}` }
    const body = JSON.stringify(order)
    const answer = await worker.fetch(
      new Request('http://shop.test/orders', { method: 'POST', headers, body }),
    )
    return [answer.status, answer.status === 500 ? await answer.text() : await answer.json()]
  }
  const expectSales = (rows: unknown[][]): Promise<void> =>
    expect.poll(() => rowsOf('select tenant, total::int from sales order by 1')).toEqual(rows)
  const published = (): Promise<unknown[][]> =>
    rowsOf(`select tenant from millrace.events where type = 'order.placed'`)
  const order = { id: 'o1', total: 42 }
  const created = [201, { ...order, tenant: 'acme' }]

  await db.query('begin; lock table orders')
  const both = Promise.all([post('acme', order), post('acme', order)])
  await expect
    .poll(() =>
      rowsOf(`select count(*)::int from pg_locks where relation = 'orders'::regclass and not granted
        and database = (select oid from pg_database where datname = current_database())`),
    )
    .toEqual([[2]])
  await db.query('commit')
  expect(await both).toEqual([created, created])
  expect(await published()).toEqual([['acme']])
  await expectSales([['acme', 42]])
  await expect
    .poll(async () => (await api.runs({ job: 'email' })).runs)
    .toMatchObject([{ state: 'succeeded' }])

  // what time removes
  await db.query('delete from millrace.publish_keys; delete from millrace.events')
  expect(await post('acme', order)).toEqual(created)
  expect(await post('acme', { ...order, total: 43 })).toEqual([409, { message: 'This id is taken' }])
  expect(await post('acme', { id: 'o2', total: null })).toEqual([500, expect.anything()])
  expect(await post('acme', { total: 1 })).toEqual([500, expect.anything()])
  expect(await published()).toEqual([])

  await post('acme', { id: 'o2', total: 8 })
  await post('globex', { ...order, total: 7 })
  await expectSales([
    ['acme', 50],
    ['globex', 7],
  ])
})
