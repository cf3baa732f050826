import { expect, it } from 'vitest'
import { z } from 'zod'
import { exampleRequest } from '../../console/src/portal/pages/example-request.ts'
import { sampleTime, shapeOf, type Shape } from '../../console/src/portal/pages/schema-shape.ts'
import { builtInFormats } from '../../src/base/api/webhook-format.ts'
import { describeSchema } from '../../src/events/event-types/describe-schema.ts'
import { formatEvent } from '../../src/webhooks/sending/formats/format.ts'

function linesOf(shape: Shape, path = ''): string[] {
  const { types, values, description, isPartial, fields, variants } = shape
  return [
    [path, types.join('|'), values.join(), description, isPartial && '…'].filter(Boolean).join(' '),
    ...fields.flatMap((one) => linesOf(one, `${path}.${one.name ?? '*'}${one.isRequired ? '' : '?'}`)),
    ...variants.flatMap((one, index) => linesOf(one, `${path}#${index}`)),
  ]
}

it.for(['inline', 'ref'] as const)(
  "lists the fields of Zod's schemas (%s), with placeholders of their types",
  (reused) => {
    const address = z.object({ city: z.string() })
    const order = z.object({
      id: z.uuid().describe('The order'),
      paidAt: z.iso.datetime().nullable(),
      state: z.enum(['open', 'paid']).nullish(),
      from: address,
      to: address.nullable().describe('Where it goes'),
      items: z.array(z.object({ count: z.int() })),
      by: z.discriminatedUnion('kind', [
        z.object({ kind: z.literal('card') }),
        z.object({ kind: z.literal('cash') }),
      ]),
      labels: z.record(z.string(), z.boolean()),
      place: z.tuple([z.number(), z.string()]),
      get parts() {
        return z.array(order)
      },
    })
    const shape = shapeOf(z.toJSONSchema(order, { reused }))
    expect(linesOf(shape)).toEqual([
      'object',
      '.id string (uuid) The order',
      '.paidAt string (date-time)|null',
      '.state? string|null "open","paid"',
      '.from object',
      '.from.city string',
      '.to object|null Where it goes',
      '.to.city string',
      '.items object[]',
      '.items.count integer',
      '.by object',
      '.by#0 object',
      '.by#0.kind string "card"',
      '.by#1 object',
      '.by#1.kind string "cash"',
      '.labels object',
      '.labels.*? boolean',
      '.place array',
      '.place.[0] number',
      '.place.[1] string',
      '.parts object[] …',
    ])
    expect(order.safeParse(shape.sample).error).toBeUndefined()
  },
)

it('lists a field of a declared type once, although it has an input and an output', () => {
  const [schema] = describeSchema(z.object({ isPaid: z.stringbool().describe('In full') }))
  expect(linesOf(shapeOf(schema!))).toEqual(['object', '.isPaid string|boolean In full'])
})

it('joins allOf, and says where it leaves something to the schema', () => {
  const $defs = { 'a/b': { properties: { id: { type: 'string' } } }, loop: { $ref: '#/$defs/loop' } }
  const properties = {
    id: { description: 'Ours' },
    never: false,
    any: true,
    loop: $defs.loop,
    lost: { $ref: '#%' },
    maybe: { if: {} },
  }
  const shape = shapeOf({ $defs, allOf: [{ $ref: '#/$defs/a~1b' }, { properties }], required: ['id'] })
  expect(linesOf(shape)).toEqual(['object', '.id string Ours', '.any?', '.loop?', '.lost? …', '.maybe? …'])
})

it('stops in a schema whose references multiply, and still lists its top fields', () => {
  const level = (n: number) => ({
    properties: Object.fromEntries([...'abcdefghij'].map((name) => [name, { $ref: `#/$defs/${n + 1}` }])),
  })
  const shape = shapeOf({ ...level(0), $defs: { ...Array.from({ length: 30 }, (_, n) => level(n)) } })
  expect(linesOf(shape).length).toBeLessThan(2_000)
  expect(shape.fields.at(-1)).toMatchObject({ name: 'j', isPartial: true })
})

it.for(builtInFormats.filter((name) => name !== 'mcp'))(
  'shows the request that the format %s sends',
  (format) => {
    const [stream, type, data] = ['shop:eu', 'café "paid"', { total: 1 }]
    const event = {
      id: 'evt_1',
      type,
      key: null,
      tenant: null,
      dataText: JSON.stringify(data),
      publishedAt: sampleTime,
      streamName: stream,
    }
    const sent = formatEvent(format, event)
    const shown = JSON.parse(
      JSON.stringify(exampleRequest(format, { stream, type, data })).replaceAll('…', '1'),
    )
    expect(JSON.stringify(shown.body)).toBe(sent.body)
    expect(shown.headers).toMatchObject({ ...sent.headers, 'content-type': sent.contentType })
  },
)

it("shows null for OpenAPI 3.0's `nullable`", () => {
  const note = { type: 'string', nullable: true }
  const shape = shapeOf({ properties: { note, id: { oneOf: [{ type: 'integer' }], nullable: true } } })
  expect(linesOf(shape)).toEqual(['object', '.note? string|null', '.id? integer|null'])
})
