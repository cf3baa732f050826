import { build } from 'esbuild'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { pathValues, sections } from '../../../scripts/call-docs/route-examples.ts'
import { httpDocs } from '../../../scripts/http-docs.ts'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import type { Schema } from '../../../src/base/api/json-schema.ts'
import { longPage, mediumPage, shortPage } from '../../../src/base/api/page-sizes.ts'
import { methodAndPath } from '../../../src/base/api/routes/route.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { createClient } from '../../../src/client/client.ts'
import { openApiDocument } from '../../../src/server/http/openapi/document.ts'
import { root } from '../../project/docs/support/code-blocks.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'

interface Field {
  route: string
  /** Such as `?limit` or `backoff.baseMs`. */
  name: string
  schema: Schema
  isRequired?: boolean
}

const examples = Object.fromEntries(sections.flatMap((section) => Object.entries(section.examples)))

/** Each query parameter and each field of a body, as the OpenAPI document has it. */
function documented(): Field[] {
  const { paths, components } = openApiDocument('1')
  function fieldsOf(route: string, { $ref, oneOf, items, properties = {} }: Schema, parent = ''): Field[] {
    const inner = $ref ? [components.schemas[$ref.split('/').at(-1)!]!] : items ? [items] : oneOf
    if (inner) return inner.flatMap((one) => fieldsOf(route, one, parent))
    return Object.entries(properties).flatMap(([name, schema]) => [
      { route, name: parent + name, schema },
      ...fieldsOf(route, schema, `${parent}${name}.`),
    ])
  }
  return Object.keys(examples).flatMap((route) => {
    const [method, path] = methodAndPath(route)
    const { parameters = [], requestBody } = paths[path.replace(/:(\w+)/g, '{$1}')]![method.toLowerCase()]!
    const query = parameters.filter((one) => one.in === 'query')
    return [
      ...query.map(({ name, schema, description, required }) => ({
        route,
        name: `?${name}`,
        schema: { ...schema, description },
        isRequired: required,
      })),
      ...fieldsOf(route, requestBody?.content['application/json']?.schema ?? {}),
    ]
  })
}

let server: ApiServer
let api: ReturnType<typeof wholeApp>
let names: Record<string, string>
beforeAll(async () => {
  server = await startApiServer()
  api = wholeApp({ db: server.db })
  const client = createClient({ url: server.url, key: server.rootKey })
  const { id } = await client.webhooks.create({ stream: 'orders', url: 'https://acme.example/' })
  await client.stream('orders').publishMany(Array.from({ length: 150 }, () => ({ type: 'a', data: {} })))
  await client.sources.put('meta', { provider: 'meta', secret: 'a secret of the app', verifyToken: '$TOKEN' })
  const app = defineApp({ databaseUrl: server.databaseUrl, env: {}, log: silentLog })
  const run = await app.job('review', {}, async () => {}).send({})
  await app.close()
  // so that `?wait` finds something
  await api.request('/receiver', {
    method: 'POST',
    body: '{}',
    headers: { 'content-type': 'application/json' },
  })
  names = { ...pathValues, webhooks: id, runs: String(run.id), in: 'meta' }
})
afterAll(() => server.close())

const quota = { starts: 1, perMs: 1000 }
/** What a field needs beside its route's example. */
const companions: Record<string, object> = {
  dedupeWindowMs: { dedupeKey: 'a' },
  maxDelayMs: { dedupeKey: 'b', dedupeMode: 'debounce' },
  everyMs: { cron: null },
  'target.timeoutMs': { target: { url: 'https://acme.example/' } },
  'hmac.toleranceSeconds': {
    provider: 'hmac',
    hmac: { header: 'x-signature', timestampHeader: 'x-time', content: '{timestamp}.{body}' },
  },
}

/** Sends the route's example with another value in one field. */
async function send({ route, name }: Pick<Field, 'route' | 'name'>, value: unknown): Promise<Response> {
  const [method, pattern] = methodAndPath(route)
  // a held lock would make a request wait
  const values: typeof names = { ...names, locks: crypto.randomUUID() }
  const path = pattern.replace(/([\w-]+)\/:\w+/g, (_, kind: string) => `${kind}/${values[kind]}`)
  const query = new URLSearchParams(examples[route]!.query)
  // a reader at the end of the stream would wait
  if (name === '?limit') query.delete('wait')
  let { body } = examples[route]!
  if (!name.startsWith('?')) {
    const [outer = '', inner] = name.split('.')
    const rest: Record<string, unknown> = { ...body, ...companions[name] }
    if (route.endsWith('/runs')) rest.unchecked = true
    const siblings = outer.endsWith('Limit') ? quota : (rest[outer] as object)
    body = { ...rest, [outer]: inner ? { ...siblings, [inner]: value } : value }
  } else if (value === undefined) query.delete(name.slice(1))
  else query.set(name.slice(1), String(value))
  // as would an empty queue
  if (route.endsWith('/claim')) await send({ route: 'POST /v1/queues/:queue/messages', name: 'data' }, 1)
  const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
  const sent =
    Array.isArray(examples[route]!.body) && name === 'odd'
      ? [{ ...examples[route]!.body[0], odd: value }]
      : body
  return api.request(`${path}?${query}`, { method, headers, body: JSON.stringify(sent) })
}

it('each route with a key refuses a parameter or a field that it does not know', async () => {
  for (const route of Object.keys(examples).filter((name) => / \/v1\/(?!session|run$)/.test(name)))
    for (const name of route.startsWith('GET') ? ['?odd'] : ['?odd', 'odd']) {
      const { detail } = await (await send({ route, name }, 1)).json().catch(() => ({}))
      expect.soft(detail, `${route} with ${name}`).toMatch(/\bodd is not a known field/)
    }
})

async function expectRefusal(field: Field, value: unknown, isRefused: boolean): Promise<void> {
  const response = await send(field, value)
  const about = `${field.route} with ${field.name} ${String(value).slice(0, 20)}: ${(await response.text()).slice(0, 300)}`
  // the example's lock token is made up
  const accepted = field.route === 'PUT /v1/locks/:name' ? [409] : [200, 201]
  expect.soft(isRefused ? [400, 401] : accepted, about).toContain(response.status)
}

async function expectRange(field: Field): Promise<void> {
  const { minimum = NaN, maximum = NaN } = field.schema
  for (const value of [minimum, maximum]) await expectRefusal(field, value, false)
  for (const value of [minimum - 1, maximum + 1]) await expectRefusal(field, value, true)
}

it('every query parameter and field has a description, without a link into the manual', () => {
  const fields = documented()
  expect(fields.length).toBeGreaterThan(300)
  expect(
    fields.filter(({ schema: { description } }) => !description || /\]\(|undefined/.test(description)),
  ).toEqual([])
})

it('the server accepts both ends of each documented range, and refuses what is beyond', async () => {
  const fields = new Map(documented().map((field) => [field.route + field.name, field]))
  for (const field of fields.values()) if (field.schema.maximum !== undefined) await expectRange(field)
  const offsets = fields.get('POST /v1/streams/:stream/eraseoffsets')!
  for (const more of [0, 1])
    await expectRefusal(offsets, Array(offsets.schema.maxItems! + more).fill(999), more > 0)
})

it('a limit has no maximum only if the server accepts any', async () => {
  const open = documented().filter(({ name, schema }) => /^\??limit$/.test(name) && !schema.maximum)
  expect(open).toHaveLength(4)
  for (const field of open) await expectRefusal(field, 1_000_000, false)
})

it('the server needs the required query parameters', async () => {
  const required = documented().filter(({ isRequired }) => isRequired)
  expect(required.map(({ name }) => name)).toEqual(['?through', '?hub.mode', '?hub.verify_token', '?step'])
  for (const field of required) await expectRefusal(field, undefined, true)
})

it('changing a page size changes the manual, the OpenAPI document and the server', async () => {
  for (const size of [shortPage, mediumPage, longPage]) {
    const before = { ...size }
    onTestFinished(() => void Object.assign(size, before))
    Object.assign(size, { default: 3, max: 7 })
  }
  const limits = documented().filter(({ name, schema }) => name === '?limit' && schema.maximum)
  const manual = Object.values(httpDocs()).join('')
  expect(manual.match(/`\?limit` \| integer, 1 to 7 \| 3 \|/g)).toHaveLength(limits.length)
  for (const field of limits) {
    expect(field.schema).toMatchObject({ maximum: 7, description: 'the page size (default: 3)' })
    await expectRange(field)
  }
  expect(await (await api.request('/docs')).text()).toContain('the page size (default: 3); 1 to 7')
  const page = await send({ route: 'GET /v1/webhooks/:id/deliveries', name: '?state' }, undefined)
  expect(await page.json()).toHaveProperty('deliveries.length', 3)
})

it("a Worker that doesn't serve the document doesn't carry its texts", async () => {
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: ['src/runtime/edge/workerd-edge.ts', 'workers/edge.ts'],
    outdir: 'unwritten',
    write: false,
    bundle: true,
    format: 'esm',
    packages: 'external',
  })
  // esbuild names each module in a comment
  const carried = outputFiles.map(({ text }) => [
    text.includes('src/server/http/openapi/'),
    text.includes('"the page size"'),
  ])
  expect(carried).toEqual([
    [false, false],
    [true, true],
  ])
})
