import { afterAll, beforeAll, expect, it } from 'vitest'
import { ask, until } from '../../postgres/sequences/support/servers.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { startThrowawayPostgres, type ThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { useSql } from './support.ts'

let source: ThrowawayPostgres
let target: ThrowawayPostgres

beforeAll(async () => {
  source = await startThrowawayPostgres({ wal_level: 'logical' })
  target = await startThrowawayPostgres({ wal_retrieve_retry_interval: 10 })
  await migrateDatabase(target.url)
}, 120_000)
afterAll(() => Promise.all([source.close(), target.close()]))

const world = useSql(async () => ({ url: target.url, drop: async () => {} }))
const { run, read, doctor } = world
const columns = '(id int primary key, status text)'
const watch = (name: string) => run(`select millrace.watch_table('${name}', '{id,status}')`)
const keysOf = async (stream: string) => (await read(stream)).map(({ key }) => key)

/** Replicates a new table of the source into the target's table of that name, and waits for its first row. */
async function subscribe(name: string): Promise<void> {
  await ask(
    source.url,
    `create table ${name} ${columns}`,
    `insert into ${name} values (1, 'open')`,
    `create publication ${name} for table ${name}`,
  )
  await run(`create subscription ${name}_copy connection '${source.url}' publication ${name}`)
  await until('the row is copied', async () => (await run(`select from ${name} where id = 1`)).length > 0)
}

it('T1: refuses to watch a table that a subscription fills, until it has moved here', async () => {
  await run(`create table orders ${columns}; create table notes ${columns}`)
  await subscribe('orders')
  await expect(watch('orders')).rejects.toThrow('public.orders is filled by the subscription orders_copy')
  await run('alter subscription orders_copy disable')
  await expect(watch('orders')).rejects.toThrow('drop the subscription first')

  await watch('notes')
  expect(await doctor('notes')).toMatch(/^ok [^\n]*$/)

  await run('drop subscription orders_copy')
  await watch('orders')
  await run(`insert into orders values (2, 'open')`)
  expect(await keysOf('orders')).toEqual(['2'])
  expect(await doctor('orders')).toMatch(/^ok [^\n]*$/)
})

it('T1: fails `doctor` for a subscription that comes after the watch, also with ENABLE ALWAYS', async () => {
  await run(`create table carts ${columns}`)
  await watch('carts')
  await subscribe('carts')
  expect(await keysOf('carts')).toEqual([])
  const finding = await doctor('carts')
  expect(finding).toMatch(/^fail public.carts: the subscription carts_copy fills it[^\n]*$/)

  await run('alter table carts enable always trigger millrace_watch')
  expect(await doctor('carts')).toMatch(/^fail .*ALWAYS.*\nfail .*carts_copy[^\n]*$/)

  await run(/select millrace\.\w+\(.*\)/.exec(finding)![0])
  expect(await doctor('carts')).toBe('')
})

it('T1: does both for a subscription that fills one partition, also as a role that is no superuser', async () => {
  const { role, client } = await world.asNewRole()
  await run(
    `create table sales ${columns} partition by range (id); create table old_sales partition of sales default`,
  )
  await watch('sales')
  await subscribe('old_sales')
  expect(await doctor('sales')).toMatch(/^fail .*old_sales_copy/)
  await run(`grant usage on schema millrace to ${role}; grant select on all tables in schema millrace to ${role};
    grant execute on all functions in schema millrace to ${role}`)
  await expect(client.query(`select millrace.watch_table('sales', '{id}')`)).rejects.toThrow('old_sales_copy')
  await run('drop subscription old_sales_copy')
})

it('lets the source watch a table that it replicates to others', async () => {
  await migrateDatabase(source.url)
  await run(`create table items ${columns}`)
  await subscribe('items')
  const types = await ask(
    source.url,
    `select millrace.watch_table('items', '{id,status}')`,
    `insert into items values (2, 'open'); update items set status = 'paid' where id = 2`,
    `select type from millrace.events where starts_with(type, 'items.') order by "offset"`,
  )
  expect(types).toEqual(['items.inserted', 'items.updated'])
})
