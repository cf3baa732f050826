// Runs the samples of the page about consumers, as they are printed.
import { eq, sql } from 'drizzle-orm'
import { integer, pgSchema, text } from 'drizzle-orm/pg-core'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { App, Consumer } from '../../../src/app/entries/node-app.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { uniqueName, useShop, ways, type Shop } from '../../work/steps/support/app-hosts.ts'
import { recipeOf, runRecipe } from './support/run-recipe.ts'

const page = 'events/consumers.md'
const paid = (customer: string, cents: number) => ({ type: 'invoice.paid', data: { customer, cents } })

async function createTotals(shop: Shop, schema: string, name: string) {
  await shop.query(`create table ${schema}.${name} (customer text primary key, cents integer not null)`)
  return pgSchema(schema).table(name, { customer: text().primaryKey(), cents: integer().notNull() })
}

async function totalsIn(shop: Shop, table: string): Promise<object> {
  return Object.fromEntries((await shop.query(`select * from ${table}`)).map(Object.values))
}

describe('the first sample', () => {
  const shop = useShop()

  it('C1: adds up invoices without a client of its own, also in a rebuild', async () => {
    const schema = uniqueName()
    await shop.query(`create schema ${schema}`)
    const given = { sql, z, defineApp: shop.create, totals: await createTotals(shop, schema, 'totals') }
    const code = recipeOf(page, 'defineApp()')
    const [app, balances] = await runRecipe<[App, Consumer]>(code, given, '[app, balances]')
    await app.start()
    const { offsets } = await app.store.stream('invoices').publishMany([paid('acme', 1), paid('acme', 2)])
    await balances.reached(offsets.at(-1)!)
    await shop.query(`update ${schema}.totals set cents = 100`)
    await balances.reached(await balances.rebuild())
    expect(await totalsIn(shop, `${schema}.totals`)).toEqual({ acme: 3 })
  })
})

describe.each(Object.entries(ways))('the notice, in %s', (_, work) => {
  const shop = useShop()

  it('is published once, through a rebuild and a switch to a second consumer', async () => {
    const schema = uniqueName()
    await shop.query(`create schema ${schema}; create table ${schema}.notices (id text primary key)`)
    const warnings: unknown[] = []
    const log = { ...silentLog, warn: (...line: unknown[]) => void warnings.push(line) }

    /** The first sample with the call at the end of its loop, or a copy with a new name and a new table. */
    async function deploy(name: string, table: string): Promise<[App, Consumer]> {
      const app = shop.create({ log })
      const first = recipeOf(page, 'defineApp()')
        .replace("'balances'", `'${name}'`)
        .replace(/^ {4}\}$/m, 'await announceGold(data.customer, tx) }')
      const code = first + recipeOf(page, 'insert(notices)')
      const given = {
        eq,
        sql,
        text,
        z,
        defineApp: () => app,
        pgTable: pgSchema(schema).table,
        totals: await createTotals(shop, schema, table),
      }
      const consumer = await runRecipe<Consumer>(code, given, 'balances')
      await work(app)
      return [app, consumer]
    }

    const [app, balances] = await deploy('balances', 'totals')
    const pay = async (...events: ReturnType<typeof paid>[]): Promise<number> =>
      (await app.store.stream('invoices').publishMany(events)).offsets.at(-1)!
    const announced = async (): Promise<unknown[]> =>
      (
        await shop.query(`select data from millrace.events where type = 'customer.gold' order by "offset"`)
      ).map(({ data }) => data)
    const acme = { customer: 'acme', cents: 100_000 }

    const first = await pay(
      paid('acme', 60_000),
      paid('globex', 99_999),
      paid('acme', 40_000),
      paid('acme', 5),
    )
    await balances.reached(first)
    expect(await announced()).toEqual([acme])

    await shop.query(`update ${schema}.totals set cents = 0`)
    await balances.reached(await balances.rebuild())
    expect(await totalsIn(shop, `${schema}.totals`)).toEqual({ acme: 100_005, globex: 99_999 })
    expect(await announced()).toEqual([acme])

    const [, copy] = await deploy('balances-2', 'totals_2')
    await copy.reached(first)
    expect(await announced()).toEqual([acme])

    const last = await pay(paid('globex', 1))
    await Promise.all([balances.reached(last), copy.reached(last)])
    expect(await totalsIn(shop, `${schema}.totals_2`)).toEqual({ acme: 100_005, globex: 100_000 })
    expect(await announced()).toEqual([acme, { customer: 'globex', cents: 100_000 }])
    expect(warnings).toEqual([])
  })
})
