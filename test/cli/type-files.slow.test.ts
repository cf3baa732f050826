import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { stringifyYAML } from 'confbox/yaml'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import type { EventType } from '../../src/base/api/event-type.ts'
import { typescriptOf } from '../../src/cli/types/typescript-of.ts'
import { createClient, type Client } from '../../src/client/client.ts'
import { hasRedocly, redocly } from '../server/http/support/redocly.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { savedAs } from '../support/folder-with.ts'
import { startProcess } from '../support/start-process.ts'
import { envOf, run, type CommandResult } from './support/run.ts'

const root = join(import.meta.dirname, '../..')
const rootKey = 'mr_root_for_these_tests'
let url: string
let client: Client
let close: () => Promise<void>
beforeAll(async () => {
  const database = await createMigratedDatabase()
  const { port, stop } = await startProcess(
    { DATABASE_URL: database.url, MILLRACE_ROOT_KEY: rootKey },
    { api: { port: 0, hostname: '127.0.0.1' } },
  )
  url = `http://127.0.0.1:${port}`
  client = createClient({ url, key: rootKey })
  close = () => stop().then(() => database.drop())
})
afterAll(() => close())

type Applied = CommandResult & { stream: string; types: EventType[] }

async function apply(
  file: unknown,
  flags: string[] = [],
  stream: string = crypto.randomUUID(),
): Promise<Applied> {
  const stdin = typeof file === 'string' || file instanceof Uint8Array ? file : JSON.stringify(file)
  const result = await run(['types', 'apply', stream, '-', ...flags], { env: envOf({ url, rootKey }), stdin })
  return { ...result, stream, types: await client.eventTypes.list(stream) }
}

function verdicts({ stream }: Applied, type: string, values: unknown[]): Promise<unknown[]> {
  const publish = (data: unknown) => client.stream(stream).publish({ type, data })
  return Promise.all(
    values.map((data) =>
      publish(data).then(
        () => true,
        ({ code }) => code !== 'EVENT_INVALID' && code,
      ),
    ),
  )
}

const order = { type: 'object', required: ['id'], properties: { id: { type: 'string' } } }
const posting = (schema: unknown, media = {}) => ({
  post: { requestBody: { content: { 'application/json': { schema, ...media } } } },
})
const openApi = (schema: unknown, schemas = {}, media = {}) => ({
  openapi: '3.1.0',
  webhooks: { hook: posting(schema, media) },
  components: { schemas },
})
const ref = (name: string) => ({ $ref: `#/components/schemas/${name}` })

const shop = `# Café
openapi: 3.0.3
paths:
  /orders: { $ref: './never-read.yaml' }
x-webhooks:
  order.created:
    $ref: '#/components/pathItems/created'
  ping:
    post: { summary: A test. }
components:
  pathItems:
    created:
      post:
        description: Bestellt, größer.
        deprecated: true
        requestBody: { $ref: '#/components/requestBodies/order' }
  requestBodies:
    order:
      content:
        application/json; charset=utf-8:
          schema: { $ref: '#/components/schemas/Order' }
          examples:
            first: { $ref: '#/components/examples/order' }
  examples:
    order:
      value: { total: 1, day: 2026-01-15, country: NO }
  schemas:
    Amount: &amount { type: number, minimum: 0, exclusiveMinimum: true }
    Order:
      required: [total]
      properties:
        total: { <<: *amount, maximum: 9, exclusiveMaximum: false }
        note: { type: string, nullable: true }
        parent: { $ref: '#/components/schemas/Order' }
        item: { $ref: '#/components/schemas/An%20item' }
    An item:
      type: object
      properties:
        parts: { type: array, items: { $ref: '#/components/schemas/An%20item' } }
        order: { allOf: [{ $ref: '#/components/schemas/Order' }], nullable: true }
`

it.each(savedAs)('reads the webhooks of OpenAPI 3.0 as YAML in %s', async (_, save) => {
  const { types, err } = await apply(save(shop))
  const example = { total: 1, day: '2026-01-15', country: 'NO' }
  expect(types, err).toMatchObject([
    { type: 'order.created', description: 'Bestellt, größer.', deprecated: true, example },
    { type: 'ping', description: 'A test.', deprecated: false, schema: null },
  ])
  expect(err).toMatch(/The whole body is the data.*\nThe file has no schema for: ping\n/)
})

it('keeps the meaning of `nullable`, exclusive bounds, merge keys and recursive references', async () => {
  const applied = await apply(shop)
  const inItem = (inner: unknown) => ({ total: 1, item: { parts: [{ order: inner }] } })
  const good = [{ total: 9, note: null, parent: { total: 1 } }, inItem(null), inItem({ total: 1 })]
  const bad = [{ total: 0 }, { total: 10 }, { total: '1' }, { total: 1, parent: {} }, inItem({ total: 0 })]
  expect(await verdicts(applied, 'order.created', good)).toEqual(good.map(() => true))
  expect(await verdicts(applied, 'order.created', bad)).toEqual(bad.map(() => false))
})

it('takes the data, the names and the examples out of envelopes', async () => {
  const base = { properties: { type: { enum: ['a', 'b', 'c', 'unused'] }, timestamp: { type: 'string' } } }
  const envelope = (type: object, data: object) => ({ allOf: [ref('Base'), { properties: { type, data } }] })
  const body = {
    oneOf: [envelope({ enum: ['a', 'b'] }, ref('Order')), envelope({ const: 'c' }, { type: 'number' })],
  }
  const examples = { c: { value: { type: 'c', data: 1 } }, a: { value: { type: 'a', data: { id: '7' } } } }
  const { types, err } = await apply(openApi(body, { Base: base, Order: order }, { examples }))
  expect(types.map(({ type, schema, example }) => [type, schema, example])).toEqual([
    ['a', order, { id: '7' }],
    ['b', order, null],
    ['c', { type: 'number' }, 1],
  ])
  expect(err).toContain("The body's field `data` is the data")
  const shared = { properties: { type: { enum: ['hook', 'other'] }, data: order } }
  expect((await apply(openApi(shared))).types).toMatchObject([{ type: 'hook', schema: order }])
})

it('asks what a body with `data` and fields of its own is, and follows the answer', async () => {
  const body = { properties: { event: { type: 'string' }, data: order } }
  const asked = await apply(openApi(body))
  expect(asked).toMatchObject({
    code: 1,
    types: [],
    err: expect.stringContaining('event, data: pass --body'),
  })
  expect((await apply(openApi(body), ['--body', 'data'])).types[0]!.schema).toEqual(body)
  expect((await apply(openApi(body), ['--body', 'envelope'])).types[0]!.schema).toEqual(order)
  expect((await apply(openApi(order), ['--body', 'envelope'])).err).toContain('it has no `data`')
})

it('keeps two schemas of one name apart', async () => {
  const body = { properties: { a: ref('A/properties/id'), b: ref('B/properties/id') } }
  const applied = await apply(
    openApi(body, { A: order, B: { $id: 'urn:b', properties: { id: { type: 'number' } } } }),
  )
  expect(await verdicts(applied, 'hook', [{ a: '1', b: 1 }, { b: '1' }, { a: 1 }])).toEqual([
    true,
    false,
    false,
  ])
})

const pets = {
  Pet: { type: 'object', required: ['petType'], properties: { petType: { type: 'string' } } },
  Cat: { allOf: [ref('Pet'), { properties: { lives: { type: 'integer' } } }] },
  Dog: { allOf: [ref('Pet'), { required: ['bark'] }] },
}
const byPetType = (mapping?: object) => ({ discriminator: { propertyName: 'petType', mapping } })
const catOrDog = [ref('Cat'), ref('Dog')]
const petsWithParent = { ...pets, Pet: { ...pets.Pet, ...byPetType() } }
const having = (petType: unknown, base: object) => ({ ...base, properties: { petType: { const: petType } } })

it.each<[string, object, object, unknown, unknown]>([
  ['names', { oneOf: catOrDog, ...byPetType() }, pets, 'Cat', 'Dog'],
  ['`anyOf`', { anyOf: catOrDog, discriminator: 'petType' }, pets, 'Cat', 'Dog'],
  ['a mapping', { oneOf: catOrDog, ...byPetType({ c: ref('Cat').$ref, d: 'Dog' }) }, pets, 'c', 'd'],
  ['half a mapping', { oneOf: catOrDog, ...byPetType({ c: 'Cat', kitten: 'Cat' }) }, pets, 'kitten', 'Dog'],
  ['a parent', { oneOf: catOrDog }, petsWithParent, 'Cat', 'Dog'],
  [
    'keywords beside `$ref`',
    { oneOf: catOrDog, ...byPetType({ c: 'Cat', d: 'Dog' }) },
    { ...pets, Cat: { ...ref('Pet'), ...pets.Cat.allOf[1] }, Dog: { ...ref('Pet'), required: ['bark'] } },
    'c',
    'd',
  ],
  [
    'constants',
    { oneOf: [ref('Cat'), having(2, pets.Dog)], ...byPetType({ 1: 'Cat' }) },
    { Pet: { type: 'object' }, Cat: having(1, pets.Cat) },
    1,
    2,
  ],
])('lets a discriminator with %s choose the alternative', async (_, body, schemas, cat, dog) => {
  const applied = await apply(openApi(body, schemas))
  expect(JSON.stringify(applied.types[0]!.schema)).not.toMatch(/discriminator|mapping|components/)
  const good = [cat, dog].map((petType) => ({ petType, lives: 9, bark: 'loud' }))
  expect(await verdicts(applied, 'hook', [...good, null])).toEqual([true, true, false])
  for (const [data, error] of [
    [{ petType: 'Fish', lives: 'nine' }, '/petType must be one of'],
    [{ bark: 'loud' }, '/petType is missing'],
    [{ petType: cat, lives: 'nine', bark: 'loud' }, '/lives must be of type integer'],
    [{ petType: dog }, '/bark is missing'],
  ] as const)
    await expect(client.stream(applied.stream).publish({ type: 'hook', data })).rejects.toThrow(error)
})

it('follows a discriminator in depth, beside null, and in the generated types', async () => {
  const Cat = { ...pets.Cat, properties: { friend: ref('Any') } }
  const Any = { oneOf: [...catOrDog, { type: 'null' }], ...byPetType() }
  const applied = await apply(openApi({ items: ref('Any') }, { ...petsWithParent, Cat, Any }))
  const nested = (depth: number, last: unknown): unknown =>
    depth === 0 ? last : { petType: 'Cat', friend: nested(depth - 1, last) }
  const values = [[nested(25, null)], [nested(25, { petType: 'Dog' })]]
  expect(await verdicts(applied, 'hook', values)).toEqual([true, false])
  expect(typescriptOf('s', applied.types)).toMatch(/petType: "Cat"\s+} & HookCat \| .*\| null/s)
  expect((await apply(openApi(ref('Cat'), petsWithParent))).code).toBe(0)
})

it.each<[string, object, object]>([
  ['an `enum`', { oneOf: [...catOrDog, { enum: [null], nullable: true }], ...byPetType() }, pets],
  [
    'a nullable alternative',
    { oneOf: catOrDog, ...byPetType() },
    { ...pets, Cat: { type: 'object', nullable: true } },
  ],
])('allows null beside a discriminator for %s', async (_, body, schemas) => {
  const applied = await apply(openApi(body, schemas))
  expect(await verdicts(applied, 'hook', [null, { petType: 'Cat' }, {}])).toEqual([true, true, false])
})

const nestedPets = {
  Pet: { type: 'object' },
  Cat: having('c', pets.Cat),
  Dog: having('d', pets.Dog),
  Fish: having('f', { required: ['fins'] }),
  U: { oneOf: catOrDog, ...byPetType() },
}
const unionOrFish = (mapping?: object) => ({ oneOf: [ref('U'), ref('Fish')], ...byPetType(mapping) })

it.each<[string, object | undefined, object]>([
  ['no mapping', undefined, {}],
  ['a mapping to the leaves', { c: 'Cat', d: 'Dog', f: 'Fish' }, {}],
  ['half a mapping to the leaves', { c: 'Cat' }, {}],
  ['a mapping to the inner union', { c: 'U', d: 'U' }, {}],
  ['no inner discriminator', undefined, { U: { oneOf: catOrDog } }],
  ['an inner mapping', undefined, { ...pets, U: { oneOf: catOrDog, ...byPetType({ c: 'Cat', d: 'Dog' }) } }],
  ['three levels', { c: 'Cat' }, { U: { oneOf: [ref('V')], ...byPetType() }, V: nestedPets.U }],
])('follows a discriminator through nested unions with %s', async (_, mapping, schemas) => {
  const applied = await apply(openApi(unionOrFish(mapping), { ...nestedPets, ...schemas }))
  expect(applied.code, applied.err).toBe(0)
  const all = ['c', 'd', 'f', 'U'].map((petType) => ({ petType, lives: 9, bark: 'loud', fins: 2 }))
  expect(await verdicts(applied, 'hook', all)).toEqual([true, true, true, false])
  const broken = ['c', 'd', 'f'].map((petType) => ({ petType, lives: 'nine' }))
  expect(await verdicts(applied, 'hook', broken)).toEqual([false, false, false])
})

it('takes each envelope of nested unions for a type', async () => {
  const envelope = (type: string) => ({ properties: { type: { const: type }, data: { const: type } } })
  const union = (...names: string[]) => ({ oneOf: names.map(ref), discriminator: { propertyName: 'type' } })
  const schemas = { U: union('A', 'B'), V: union('C'), A: envelope('a'), B: envelope('b'), C: envelope('c') }
  for (const body of [union('U', 'C'), union('U', 'V')]) {
    const { types, err } = await apply(openApi(body, schemas))
    expect(types, err).toMatchObject(['a', 'b', 'c'].map((type) => ({ type, schema: { const: type } })))
  }
})

it('takes nested alternatives that only refine the shared data for one type', async () => {
  const needing = (name: string) => ({ properties: { data: { required: [name] } } })
  const named = (type: string) => ({ properties: { type: { const: type } } })
  const oneOf = [
    { ...named('a'), oneOf: [needing('x'), needing('y')] },
    { allOf: [named('b'), needing('z')] },
  ]
  const { types, err } = await apply(openApi({ properties: { data: { type: 'object' } }, oneOf }))
  expect(types, err).toMatchObject([{ type: 'a', schema: { type: 'object' } }, { type: 'b' }])
})

it("follows a reference into an alternative of a discriminator's union", async () => {
  const inline = [
    { properties: { petType: { const: 'c' }, id: { type: 'integer' } } },
    { properties: { petType: { const: 'd' }, id: ref('R/oneOf/0/properties/id'), friend: ref('R') } },
  ]
  const applied = await apply(openApi(ref('R'), { R: { oneOf: inline, ...byPetType() } }))
  expect(applied.code, applied.err).toBe(0)
  const values = [{ id: 1, friend: { petType: 'c' } }, { id: 'one' }, { friend: {} }]
  const dogs = values.map((one) => ({ petType: 'd', ...one }))
  expect(await verdicts(applied, 'hook', dogs)).toEqual([true, false, false])
})

it("takes a child with one value that repeats its parent's discriminator for no parent", async () => {
  const Cat = { ...nestedPets.Cat, ...byPetType({ c: 'Cat', d: 'Dog' }) }
  const cats = [{ petType: 'c' }, { petType: 'd' }, { petType: 'c', lives: 'nine' }]
  for (const [body, values] of [
    [ref('Cat'), cats],
    [{ items: ref('Cat') }, cats.map((one) => [one])],
  ] as const) {
    const applied = await apply(openApi(body, { ...petsWithParent, Cat }))
    expect(applied.code, applied.err).toBe(0)
    expect(await verdicts(applied, 'hook', values)).toEqual([true, false, false])
  }
})

it('lists a description on one line', async () => {
  const { stream } = await apply({ type: 'a', description: 'First.\r\n\nSecond.\u001b\n' })
  const { out } = await run(['types', 'list', stream], { env: envOf({ url, rootKey }) })
  expect(out).toMatch(/ First\. Second\.\\u001b *\n$/)
})

it('takes a child or null for no union', async () => {
  const applied = await apply(openApi({ anyOf: [ref('Cat'), { type: 'null' }] }, petsWithParent))
  expect(await verdicts(applied, 'hook', [null, { petType: 'Lion' }, {}])).toEqual([true, true, false])
})

it('names the types of envelopes after their discriminator', async () => {
  const envelope = (data: object) => ({ properties: { type: { type: 'string' }, data } })
  const discriminator = { propertyName: 'type', mapping: { 'order.created': 'A' } }
  const schemas = { A: envelope(order), B: envelope({ type: 'number' }) }
  const { types, err } = await apply(openApi({ oneOf: [ref('A'), ref('B')], discriminator }, schemas))
  expect(Object.fromEntries(types.map(({ type, schema }) => [type, schema])), err).toEqual({
    'order.created': order,
    B: { type: 'number' },
  })
})

it("applies Millrace's own document again, and changes nothing", async () => {
  const node = z.object({
    id: z.uuid(),
    get children() {
      return z.array(node)
    },
  })
  const given = {
    'a/b ü~$&': { schema: z.object({ node, any: z.json() }), version: '2', onMismatch: 'report' as const },
    bare: {},
    empty: { schema: {}, deprecated: true, description: 'Gone.' },
    envelope: {
      schema: { properties: { type: { const: 'x' }, data: order } },
      example: { data: { id: '1' } },
    },
    old: {
      schema: { $id: 'urn:old', $ref: '#a', nullable: true, $defs: { a: { $anchor: 'a', type: 'string' } } },
    },
    self: { schema: { items: { $ref: '#' }, not: { const: { $ref: '#/a' } }, examples: [[]] } },
    union: { schema: { oneOf: [order, { type: 'object' }], ...byPetType({ c: '#/oneOf/0' }) } },
  }
  for (const [type, fields] of Object.entries(given)) await client.eventTypes.set('own.first', type, fields)
  await client.eventTypes.set('own.second', 'other')
  const before = await client.eventTypes.list('own.first')
  async function documentFor(streamPrefix: string): Promise<string> {
    const { key } = await client.keys.create({ name: 'k', scopes: ['read'], streamPrefix })
    return (await fetch(`${url}/openapi.json`, { headers: { authorization: `Bearer ${key}` } })).text()
  }
  const both = await documentFor('own.')
  for (const document of [both, stringifyYAML(JSON.parse(both))]) {
    const { code, types, err } = await apply(document, [], 'own.first')
    expect([code, types], err).toEqual([0, before])
  }
  expect((await apply(both)).err).toMatch(
    /several streams \(own.first, own.second\), but none of \S+: name one of them, .* key that can only read/,
  )
  const copy = await apply(await documentFor('own.f'))
  expect(copy.types.map(({ type }) => type)).toEqual(Object.keys(given))
  for (const at of [0, 1, 3, 5, 6]) expect(copy.types[at]!.schema).toEqual(before[at]!.schema)
})

it('replaces what a document describes, and keeps the rest', async () => {
  const kept = { version: '3', onMismatch: 'report' } as const
  await client.eventTypes.set('kept', 'hook', { ...kept, description: 'Old.', example: 1 })
  const { types } = await apply(openApi(order), [], 'kept')
  expect(types).toMatchObject([{ ...kept, description: '', example: null, schema: order }])
})

const message = {
  name: 'order.created',
  summary: 'New.',
  payload: ref('Order'),
  examples: [{ payload: { id: '1' } }],
}
const components = { schemas: { Order: order }, messages: { created: message } }
const created = { $ref: '#/components/messages/created' }
const described = { type: 'order.created', description: 'New.', schema: order, example: { id: '1' } }
const ofSvix = {
  name: 'order.created',
  description: 'New.',
  featureFlags: [],
  schemas: { 2: { type: 'number' }, 10: { ...order, examples: [{ id: '1' }] } },
}

it.each<[string, unknown, object]>([
  [
    'AsyncAPI 2',
    { asyncapi: '2.6.0', components, channels: { a: { subscribe: { message: { oneOf: [created] } } } } },
    described,
  ],
  [
    'AsyncAPI 3',
    {
      asyncapi: '3.0.0',
      components,
      channels: { a: { messages: { created } }, b: { messages: { created } } },
    },
    described,
  ],
  ["Svix's list", { data: [ofSvix], iterator: null, done: true }, { ...described, version: '10' }],
  ["Svix's types", [{ ...ofSvix, archived: true }], { ...described, deprecated: true }],
  ["Svix's type without a schema", [{ name: 'a', description: 'A.' }], { type: 'a', schema: null }],
  ['a map', { 'order.created': order }, { type: 'order.created', schema: order }],
  [
    'a map with a tuple of draft 7',
    { a: { items: [order], additionalItems: false } },
    { schema: { prefixItems: [order], items: false } },
  ],
  ['a list of types', [described], described],
])('reads %s, as JSON and as YAML', async (_, value, type) => {
  for (const file of [value, stringifyYAML(value)]) {
    const { types, err } = await apply(file)
    expect(types, err).toMatchObject([type])
  }
})

const laughs = Array.from({ length: 30 }, (_, n) => `a${n + 1}: &a${n + 1} { <<: [*a${n}, *a${n}] }`)

it.each<[string, unknown]>([
  [
    'the reference http://127.0.0.1:1/a.json leads out of the file, and is never fetched',
    openApi({ items: { $ref: 'http://127.0.0.1:1/a.json' } }),
  ],
  [
    'the reference ./a.yaml leads out of the file',
    { openapi: '3.1.0', webhooks: { a: { $ref: './a.yaml' } } },
  ],
  ['#/components/schemas/Gone points to nothing', openApi(ref('Gone'))],
  ['hook: schema', openApi(ref('A'), { A: ref('B'), B: ref('A') })],
  ['the discriminator petType has no alternatives', openApi(ref('Pet'), petsWithParent)],
  ['the discriminator petType has no alternatives', openApi({ items: ref('Pet') }, petsWithParent)],
  ['has no value for an alternative without', openApi({ oneOf: [order], ...byPetType() })],
  ['maps p to Pet, which is not in', openApi({ oneOf: catOrDog, ...byPetType({ p: 'Pet' }) }, pets)],
  ['maps d to Cat, which', openApi(unionOrFish({ d: 'Cat' }), nestedPets)],
  [
    'has no value for',
    openApi(ref('R'), { ...nestedPets, R: unionOrFish(), U: { oneOf: [ref('R')], ...byPetType() } }),
  ],
  ['has no alternatives', openApi(ref('Pet'), { ...pets, Pet: having('c', byPetType({ c: 'Cat' })) })],
  ['several alternatives for Dog', openApi({ oneOf: catOrDog, ...byPetType({ Dog: 'Cat' }) }, pets)],
  ['its own alternative Cat', openApi(ref('Pet'), { ...pets, Pet: { oneOf: catOrDog, ...byPetType() } })],
  [
    'has a `defaultMapping`',
    openApi({ oneOf: catOrDog, discriminator: { propertyName: 'petType', defaultMapping: 'Cat' } }, pets),
  ],
  ['has no event types', { openapi: '3.1.0', paths: {} }],
  ['a: deprecated', 'openapi: 3.1.0\nwebhooks: { a: { post: { deprecated: yes } } }'],
  ['is Swagger 2', { swagger: '2.0' }],
  [
    'with a JSON body',
    { openapi: '3.1.0', webhooks: { a: { post: { requestBody: { content: { 'text/xml': {} } } } } } },
  ],
  [
    'the type hook is in the file twice',
    openApi({ oneOf: [1, 2].map(() => ({ properties: { type: {}, data: {} } })) }),
  ],
  [
    'needs a JSON Schema',
    {
      asyncapi: '3.0.0',
      channels: {
        a: { messages: { a: { payload: { schemaFormat: 'application/vnd.apache.avro', schema: {} } } } },
      },
    },
  ],
  ['the last page', { data: [ofSvix], done: false }],
  ['has a feature flag', [{ ...ofSvix, featureFlags: ['beta'] }]],
  ['must be an event type', { 'order.created': { id: '1', type: 'sample' } }],
  ['must be an event type', [{ name: 'a', schema: order }]],
  ['duplicated mapping key (2:1)', 'a: 1\na: 2'],
  ['maximum is Infinity', 'a: { type: number, maximum: .inf }'],
  ['its aliases expand it', `a0: &a0 { b: ${'b'.repeat(1000)} }\n${laughs.join('\n')}`],
  ['cannot be read as JSON or YAML', 'a: &a [*a]'],
])('applies nothing, and says "%s"', async (cause, file) => {
  expect(await apply(file)).toMatchObject({ code: 1, types: [], err: expect.stringContaining(cause) })
})

/** Applies a file, runs the command in the refusal, and applies what that has written. */
async function converted(files: Record<string, string>): Promise<EventType[]> {
  const cwd = mkdtempSync(join(root, '.types-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
  const refused = await run(['types', 'apply', 's', join(cwd, Object.keys(files)[0]!)], {
    env: envOf({ url, rootKey }),
  })
  const [, command, output] = /run `(.* (?:>|-o) (\S+))`/.exec(refused.err)!
  const env = { ...process.env, REDOCLY_TELEMETRY: 'off', REDOCLY_SUPPRESS_UPDATE_NOTICE: 'true' }
  await promisify(execFile)('bash', ['-ec', command!.replace('npx @redocly/cli', `'${redocly}'`)], {
    cwd,
    env,
  })
  return (await apply(readFileSync(join(cwd, output!)))).types
}

it.each([
  ['schema.json', JSON.stringify(order)],
  [
    'events.ts',
    "import { z } from 'zod'\nexport const events = { 'order.created': z.object({ id: z.string() }) }",
  ],
])('shows a conversion that works for %s', async (name, text) => {
  expect(await converted({ [name]: text })).toMatchObject([{ type: 'order.created', schema: order }])
})

it.runIf(hasRedocly)('shows how to join the files of a document', async () => {
  const files = {
    'openapi.yaml': stringifyYAML(openApi({ $ref: './order.yaml' })),
    'order.yaml': stringifyYAML(order),
  }
  expect(await converted(files)).toMatchObject([{ type: 'hook', schema: order }])
})
