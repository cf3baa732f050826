// The Worker of docs/start/hono-drizzle-neon.md, made of the page's own code, in workerd over Neon's driver.
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { sign } from 'hono/jwt'
import pg from 'pg'
import { expect, onTestFinished } from 'vitest'
import { rootKey } from '../../../app/support/apps.ts'
import { startWorkerd, withObjects } from '../../../runtime/workerd/support/workerd.ts'
import { overNeon } from '../../../support/database-routes.ts'
import { root } from '../../docs/support/code-blocks.ts'

/** The shop, and its database. */
export interface Tutorial {
  origin: string
  rowsOf(text: string): Promise<unknown[][]>
  /** Returns the status and the body. */
  post(tenant: string, path: string, data?: object): Promise<[number, unknown]>
  /** Holds both requests back until each has begun to write to `orders`. */
  twiceAtOnce<Result>(request: () => Promise<Result>): Promise<Result[]>
}

const waitingForOrders = `select count(*)::int from pg_locks where relation = 'orders'::regclass and not granted
  and database = (select oid from pg_database where datname = current_database())`

/** Starts the shop on a migrated database, until the end of the test. */
export async function startTutorial(url: string): Promise<Tutorial> {
  const folder = copySources()
  const db = new pg.Client(url)
  await db.connect()
  onTestFinished(() => db.end())
  const rowsOf: Tutorial['rowsOf'] = async (text) => (await db.query({ text, rowMode: 'array' })).rows
  // as on Neon; the tests' databases have none
  await db.query(`alter database ${db.database} set search_path to public; set search_path to public`)
  await db.query(await tablesOf(join(folder, 'schema.ts')))
  const bindings = { JWT_SECRET: 'test', MILLRACE_ROOT_KEY: rootKey, ...(await overNeon(url)) }
  const entry = join(folder, 'index.ts')
  const worker = await startWorkerd({ entry, name: 'shop', bindings, options: withObjects })
  onTestFinished(() => worker.close())
  return {
    origin: (await worker.miniflare.ready).origin,
    rowsOf,
    async post(sub, path, data = {}) {
      const headers = { authorization: `Bearer ${await sign({ sub }, 'test')}` }
      const body = JSON.stringify(data)
      const answer = await worker.fetch(
        new Request(`http://shop.test${path}`, { method: 'POST', headers, body }),
      )
      return [answer.status, answer.status === 500 ? await answer.text() : await answer.json()]
    },
    async twiceAtOnce(request) {
      await db.query('begin; lock table orders')
      const both = Promise.all([request(), request()])
      await expect.poll(() => rowsOf(waitingForOrders), { interval: 10 }).toEqual([[2]])
      await db.query('commit')
      return both
    },
  }
}

/** Into the repository, where they find the packages that they import. */
function copySources(): string {
  const folder = mkdtempSync(join(root, '.docs-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const page = readFileSync(join(root, 'docs/start/hono-drizzle-neon.md'), 'utf8')
  for (const [, name, code] of page.matchAll(/^<!-- \S+\/src\/(\S+) -->\s+```ts\n([^]*?)^```$/gm))
    writeFileSync(join(folder, name!), code!)
  return folder
}

async function tablesOf(schema: string): Promise<string> {
  const kit = ['node_modules/drizzle-kit/bin.cjs', 'export', '--dialect=postgresql', `--schema=${schema}`]
  return (await promisify(execFile)(process.execPath, kit, { cwd: root })).stdout
}
