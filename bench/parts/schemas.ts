// What the schema of an event type adds to a publish.
//
// Each contestant publishes the same batches of 1,000 events to a stream of its own. One stream describes their type
// with a schema that Zod wrote, and the other has no types. The figure is the CPU time of this process and of Postgres.
// The small event has only texts with patterns. The event of 2 KB adds a list of lines, with a UUID in each.
//
// The last case checks one event against each of some costly schemas, without a database. Its figure is the slowest.
import { z } from 'zod'
import { compileSchema } from '../../src/base/json/validation/compile-schema.ts'
import { createEventTypes } from '../../src/events/event-types/event-types-handle.ts'
import { publishEvents } from '../../src/events/streams/publish-events.ts'
import { costly } from '../harness/costly-schemas.ts'
import type { Case, Contestant, Part, Sample } from '../harness/case.ts'
import { watchPostgres } from '../harness/cpu-time.ts'
import type { Base } from '../harness/lab.ts'

const atOnce = 1000
const type = 'order.placed'

const Order = z.object({ id: z.uuid(), customerId: z.uuid(), email: z.email(), placedAt: z.iso.datetime() })
const Line = z.object({
  id: z.uuid(),
  title: z.string().max(200),
  quantity: z.int().positive(),
  price: z.number(),
})
const LargeOrder = Order.extend({ lines: z.array(Line) })

function order(index: number): z.input<typeof Order> {
  return {
    id: crypto.randomUUID(),
    customerId: crypto.randomUUID(),
    email: `customer.${index}@shop.example.com`,
    placedAt: new Date(1_800_000_000_000 + index * 98_765_431).toISOString(),
  }
}

function largeOrder(index: number): z.input<typeof LargeOrder> {
  const title = 'A kettle of brushed steel, 1.7 litres, with a filter against limescale'
  const line = (): z.input<typeof Line> => ({ id: crypto.randomUUID(), title, quantity: 2, price: 19.99 })
  return { ...order(index), lines: Array.from({ length: 12 }, line) }
}

function publisher(
  { db, pool }: Base,
  stream: string,
  data: object[],
  batches: number,
): Contestant['measure'] {
  const events = data.map((one) => ({ type, dataText: JSON.stringify(one) }))
  return async () => {
    const postgresMs = await watchPostgres(pool)
    const before = process.cpuUsage()
    for (let batch = 0; batch < batches; batch++) await publishEvents(db, stream, events)
    const { user, system } = process.cpuUsage(before)
    return { cpu: (user + system + (await postgresMs()) * 1000) / (batches * atOnce) }
  }
}

async function costliest(): Promise<Sample> {
  const times = Object.values(costly).map((make) => {
    const [schema, item] = make()
    const before = process.cpuUsage()
    compileSchema(schema)([item])
    return process.cpuUsage(before).user / 1000
  })
  return { cpu: Math.max(...times) }
}

export const schemas: Part = {
  async open(lab, { quick }) {
    const base = await lab.openBase('schemas')
    const kinds = [
      { id: 'schemas-patterns', title: "a batch with four of Zod's patterns", schema: Order, dataOf: order },
      { id: 'schemas-large', title: 'a batch of events of 2 KB', schema: LargeOrder, dataOf: largeOrder },
    ]
    const cases: Case[] = []
    for (const { id, title, schema, dataOf } of kinds) {
      await createEventTypes(base.db).set(id, type, { schema: z.toJSONSchema(schema) })
      const data = Array.from({ length: atOnce }, (_, index) => dataOf(index))
      const batches = quick ? 1 : 5
      cases.push({
        id,
        title,
        units: { cpu: 'CPU µs/event' },
        contestants: [
          { name: 'Millrace', measure: publisher(base, id, data, batches) },
          { name: 'no schema', measure: publisher(base, `${id}-bare`, data, batches) },
        ],
      })
    }
    cases.push({
      id: 'schemas-costly',
      title: 'the costliest schema and event within the limits',
      units: { cpu: 'CPU ms' },
      contestants: [{ name: 'Millrace', measure: costliest }],
      once: true,
    })
    return { cases, close: () => base.close() }
  },
}
