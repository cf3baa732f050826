// `npm run typecheck` checks these.
import { type } from 'arktype'
import * as v from 'valibot'
import { expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { defineApp, type AsJson } from '../../src/app/node-app.ts'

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
  expectTypeOf<keyof AsJson<Map<string, number>>>().toBeNever()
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
