// `npm run typecheck` checks these.
import { type } from 'arktype'
import type { Kysely } from 'kysely'
import type pg from 'pg'
import * as v from 'valibot'
import { expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { defineApp, type AsJson, type Format, type FormatInput } from '../../src/app/entries/node-app.ts'
import type { DrizzlePg } from '../../src/postgres/db/port.ts'

const app = defineApp()
const shop = app.stream('shop', {
  events: {
    'order.placed': z.object({ at: z.date(), count: z.number().default(1) }),
    'order.item.added': { schema: v.object({ sku: v.pipe(v.string(), v.transform(Number)) }), version: '2' },
    'user.joined': type({ name: 'string' }),
    'user.left': z3.object({ why: z3.string().optional() }),
  },
})

it('describes a value after it was stored as JSON', () => {
  interface Tree {
    at: Date
    children: Tree[]
  }
  expectTypeOf<AsJson<Tree>['children'][0]['at']>().toEqualTypeOf<string>()
  expectTypeOf<AsJson<{ at?: Date | null; run(): void; any: unknown }>>().toEqualTypeOf<{
    at?: string | null
    any: unknown
  }>()
  expectTypeOf<AsJson<[URL, undefined, 'a']>>().toEqualTypeOf<[string, null, 'a']>()
  expectTypeOf<AsJson<Map<string, number>>>().toBeNever()
  expectTypeOf<AsJson<bigint>>().toBeNever()
})

it("publishes a schema's input, and reads its output as JSON, narrowed by the filter", () => {
  expectTypeOf(async () => {
    await shop.publish({ type: 'order.placed', data: { at: new Date() } })
    // @ts-expect-error the input is a string
    await shop.publish({ type: 'order.item.added', data: { sku: 1 } })
    // @ts-expect-error a typo
    await shop.read({ types: ['orders.*'] })
    // @ts-expect-error a typo
    shop.on('order.plaecd')
    for await (const event of shop.consumer('c').subscribe({ types: ['order.item.*', 'user.left'] }))
      expectTypeOf(event.type).toEqualTypeOf<'order.item.added' | 'user.left'>()
    for await (const { data } of app.stream<{ a: Date }>('typed').subscribe()) expectTypeOf(data).toBeString()
    for await (const { data } of app.stream('any').subscribe({ types: ['a.*'] }))
      expectTypeOf(data).toBeUnknown()
    return (await shop.read({ types: ['order.placed'] })).events[0]!.data
  }).returns.resolves.toEqualTypeOf<{ at: string; count: number }>()
})

it("types a job's input, data, event, env and result", () => {
  const input = z.object({ at: z.date(), count: z.number().default(1) })
  const onFailure = ({ data, error }: { data: { at: string }; error: string }): string => data.at + error
  const sent = app.job('sent', { input, onFailure }, async ({ data }) => ({ data, doneAt: new Date() }))
  app.job(
    'one',
    { on: shop.on('user.joined'), onFailure: ({ event }) => event.data.name },
    ({ data, event }) => {
      expectTypeOf(data).toEqualTypeOf<{ name: string }>()
      expectTypeOf(event.type).toEqualTypeOf<'user.joined'>()
    },
  )
  app.job('several', { on: [shop.on('order.*'), shop.on('user.left')] }, ({ event }) => {
    if (event.type === 'order.item.added') expectTypeOf(event.data.sku).toBeNumber()
  })
  app.job<{ at: Date }>('typed', {}, ({ data }) => expectTypeOf(data.at).toBeString())
  const nightly = defineApp<{ LIMIT: number }>().job('nightly', { cron: '@daily' }, async ({ env, step }) => {
    expectTypeOf(env.LIMIT).toBeNumber()
    expectTypeOf((await step.call('call', sent, { at: new Date() })).doneAt).toBeString()
  })
  expectTypeOf(async () => {
    await nightly.send()
    // @ts-expect-error the input is missing
    await sent.send()
    // @ts-expect-error the input is a Date
    await sent.sendMany([{ data: { at: '' } }])
    return (await sent.get(1))!.result!
  }).returns.resolves.toEqualTypeOf<{ data: { at: string; count: number }; doneAt: string }>()
})

it("narrows a format's event by its type, and keeps the stream's types", () => {
  const billing = defineApp<{ REGION: string }>().stream('billing', {
    events: { paid: z.object({ at: z.date() }), refunded: z.object({ total: z.number() }) },
    formats: {
      legacy({ event, env }) {
        expectTypeOf(event.type).toEqualTypeOf<'paid' | 'refunded' | 'millrace.test'>()
        expectTypeOf(env.REGION).toBeString()
        if (event.type === 'paid') expectTypeOf(event.data).toEqualTypeOf<{ at: string }>()
        return { body: event.dataText }
      },
    },
  })
  // @ts-expect-error not one of its types
  expectTypeOf(() => billing.on('millrace.test'))
  // @ts-expect-error the body is text
  expectTypeOf<Format>(() => ({ body: {} }))
  const ofAnyStream: Format = ({ event }) => ({ body: event.dataText })
  const helper = (input: FormatInput) => ofAnyStream(input)
  app.stream('shared', {
    events: { paid: z.object({ at: z.date() }) },
    formats: { ofAnyStream, wrapped: (input) => helper(input) },
  })
  app.stream<{ made: { n: number } }>('unchecked', {
    formats: { legacy: async ({ event }) => event.type === 'made' && { body: event.data.n.toFixed() } },
  })
})

it("narrows a consumer's events by `on`, and types its `tx` by `db`", () => {
  expectTypeOf((pool: pg.Pool, kysely: Kysely<{ totals: { count: number } }>) => {
    app.consumer('own', { on: shop.on('order.*') }, ({ events: [event], tx }) => {
      expectTypeOf(event!.type).toEqualTypeOf<'order.placed' | 'order.item.added'>()
      if (event!.type === 'order.placed')
        expectTypeOf(event!.data).toEqualTypeOf<{ at: string; count: number }>()
      expectTypeOf(tx).toEqualTypeOf<DrizzlePg>()
    })
    app.consumer('pg', { on: app.stream('any').on(), db: pool }, ({ events, tx }) => {
      expectTypeOf(events[0]!.data).toBeUnknown()
      expectTypeOf(tx).toEqualTypeOf<pg.PoolClient>()
    })
    app.consumer(
      'kysely',
      { on: shop.on('user.joined'), db: kysely, reset: ({ tx }) => tx.deleteFrom('totals').execute() },
      // @ts-expect-error not one of its tables
      ({ tx }) => tx.deleteFrom('others').execute(),
    )
    // @ts-expect-error only one stream
    app.consumer('two', { on: [shop.on()] }, () => {})
    // @ts-expect-error not a client
    app.consumer('text', { on: shop.on(), db: 'postgres://' }, () => {})
    defineApp<{ REGION: string }>().consumer('env', { on: shop.on() }, ({ env }) =>
      expectTypeOf(env.REGION).toBeString(),
    )
  })
})

it("refuses a webhook's tenant that may be missing", () => {
  const { webhooks } = app.store
  const hook = { stream: 'shop', url: 'https://example.com/' }
  const create = (tenant: string | undefined) => [
    // @ts-expect-error it may be undefined
    webhooks.create({ ...hook, tenant }),
    // @ts-expect-error null is no tenant
    webhooks.create({ ...hook, tenant: tenant ?? null }),
    // @ts-expect-error an unknown field stays an error
    webhooks.create({ ...hook, tenantId: tenant! }),
    webhooks.create({ ...hook, ...(tenant === undefined ? { allTenants: true } : { tenant }) }),
  ]
  expectTypeOf(create).toBeFunction()
})
