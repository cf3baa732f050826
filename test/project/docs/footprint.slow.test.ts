import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { expect, inject, it, onTestFinished } from 'vitest'
import { appWith } from '../../app/support/apps.ts'
import { run } from '../../cli/support/run.ts'
import { canDump } from '../../postgres/environment/support/copies.ts'
import { createTestDatabase } from '../../support/database.ts'
import { blocksOf, root } from './support/code-blocks.ts'

const page = 'docs/deploy/footprint.md'

async function query(url: string, text: string) {
  const client = new pg.Client({ connectionString: url })
  await client.connect()
  return (await client.query(text).finally(() => client.end())).rows
}

/** A shop's database, whose owner is an ordinary role, and a second role for the app. */
async function shop() {
  const database = await createTestDatabase()
  const owner = `owner_${randomBytes(4).toString('hex')}`
  const url = Object.assign(new URL(database.url), { username: owner, password: 'secret' })
  onTestFinished(async () => {
    await database.drop()
    await query(inject('adminUrl'), `drop role ${owner}, ${owner}_app`)
  })
  await query(
    database.url,
    `create role ${owner} login password 'secret'; create role ${owner}_app;
    grant create on database ${url.pathname.slice(1)} to ${owner}`,
  )
  await query(
    url.href,
    `create schema shop; create table shop.orders (id int primary key);
    create table shop.visits (id int primary key) partition by hash (id);
    create table shop.all_visits partition of shop.visits for values with (modulus 1, remainder 0)`,
  )
  return { url: url.href, adminUrl: database.url, appRole: `${owner}_app` }
}

/** With the database's own settings and privileges. pg_dump puts a random key after `\restrict`. */
const dump = (url: string): string =>
  execFileSync('pg_dump', ['--create', url], { encoding: 'utf8' }).replaceAll(/^\\(un)?restrict .*/gm, '')

it.runIf(await canDump())("the page's statements remove all that Millrace has added", async () => {
  const { url, adminUrl, appRole } = await shop()
  const before = dump(adminUrl)
  const env = { DATABASE_URL: url }
  expect(await run(['migrate'], { env })).toMatchObject({ code: 0 })

  const [{ megabytes }] = await query(
    url,
    `select sum(pg_total_relation_size(oid)) / 1e6 as megabytes
    from pg_class where relnamespace = 'millrace'::regnamespace and relkind = 'r'`,
  )
  const [, limit] = /under (\d+) MB/.exec(readFileSync(join(root, page), 'utf8'))!
  expect(Number(megabytes)).toBeLessThan(Number(limit))

  await query(url, (await run(['grants', '--role', appRole], { env })).out)
  await query(
    url,
    `select millrace.watch_table('shop.orders', '{id}'), millrace.watch_table('shop.visits', '{id}');
    create table shop.carts (id int primary key);
    select millrace.watch_table('shop.carts', '{id}');
    drop table shop.carts; -- its function stays
    create view shop.runs as select * from millrace.job_runs`,
  )
  const app = appWith(env)
  app.job('bill', { on: app.stream('orders').on('orders.inserted') }, ({ step }) => step.run('pay', () => 1))
  await app.start()
  await query(url, 'insert into shop.orders values (1)')
  await expect.poll(() => query(url, 'select state from shop.runs')).toEqual([{ state: 'succeeded' }])
  await app.close()

  await query(url, blocksOf(page).find((block) => block.language === 'sql')!.code)
  await query(url, 'delete from shop.orders')
  expect(dump(adminUrl)).toBe(before)
})
