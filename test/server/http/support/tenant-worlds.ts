import { sql } from 'drizzle-orm'
import { vi } from 'vitest'
import type { Schema } from '../../../../src/base/api/json-schema.ts'
import type { CreatedKey } from '../../../../src/base/api/key.ts'
import type { PortalLink } from '../../../../src/base/api/token.ts'
import type { WebhookDelivery } from '../../../../src/base/api/delivery.ts'
import type { CreatedWebhook } from '../../../../src/base/api/webhook.ts'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import { createApp } from '../../../../src/server/http/app.ts'
import { openApiDocument } from '../../../../src/server/http/openapi/document.ts'
import { docRoutes } from '../../../../src/server/http/openapi/doc-routes.ts'
import { workRoutes } from '../../../../src/server/http/work-routes.ts'
import { mcpRoutes } from '../../../../src/server/mcp/mcp-routes.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import { trimStream } from '../../../../src/events/streams/trim-stream.ts'
import type { Delivery } from '../../../../src/webhooks/engine/attempt/attempt.ts'
import type { SendResult } from '../../../../src/webhooks/sending/sender.ts'
import { createMigratedDatabase } from '../../../support/migrated.ts'
import { rowsWith } from '../../../support/rows-with.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'
import { expectJson } from '../suite/answers.ts'
import { createApi, type Api, type HttpTarget } from '../suite/target.ts'
import { giveSameId, recognizable, retire, troubled, troubles } from './troubled-webhooks.ts'
import { sealer } from '../../../support/encryption.ts'

/**
 * A request of the tenant acme. `{own}` and `{foreign}` stand for ids, `{7}` for the eighth number it was shown, and `#{7}` for
 * the same within a text. `{blocked}`, `{retrying}`, `{dead}` and `{trimmed}` are events of the webhook `{own}`.
 */
export interface TenantRequest {
  method: string
  path: string
  body?: unknown
  headers?: Record<string, string>
}

/** A server as the tenant acme knows it. */
export interface TenantWorld {
  /**
   * What acme is answered, with a name for each number and id by the order in which they were first seen. Throws if it
   * is told a real offset.
   */
  ask(request: TenantRequest): Promise<string>
  /** Gives acme some events, and a new webhook that can't deliver them: `{own}` from now on. */
  freshWebhook(): Promise<void>
  /** Others use the server meanwhile, where there are any. */
  others(): Promise<void>
  /** The operator deletes all events of acme's stream. */
  trim(): Promise<void>
  /** The operator suspends acme. */
  suspend(): Promise<void>
  /** All rows that tell of others, or belong to them. */
  rowsOfOthers(): Promise<string[]>
  close(): Promise<void>
}

const url = 'https://example.com/'
/** Has the form of an id, and names nothing. */
const nobody = { wh: `wh_${'0'.repeat(20)}`, key: `key_${'0'.repeat(20)}` }

/** What acme calls the server with: a key of its own, or its portal's link. */
export type Access = 'key' | 'portal'

/** @param crowded whether there is anybody but acme */
export async function createTenantWorld(crowded: boolean, by: Access): Promise<TenantWorld> {
  const server = await startServer(crowded)
  const { db } = server
  await giveSameId(db)
  // where there are others, half of all numbers that acme can guess are below the ids of its attempts
  const realNumbersIn = await recognizable(db, crowded ? 140_000_000_000 : 8_000_000_000)
  const api = createApi(() => server)
  await api.call('PUT', '/v1/streams/orders/agents')
  await api.call('PUT', '/v1/streams/orders/types/strict', { schema: { type: 'string' } })
  const foreign = crowded ? await populate(api) : nobody
  let turn = 0
  /** Acme's ids are the same in every world, and so is their order. */
  const asAcme = <T>(work: () => Promise<T>): Promise<T> => predictably(turn++, work)
  const wanted = {
    name: 'acme',
    scopes: ['publish', 'read', 'manage'],
    tenant: 'acme',
    streams: ['orders', 'globex', 'nowhere'],
  }
  const { key } = await asAcme(() => make<CreatedKey>(api, '/v1/keys', wanted))
  const link = { tenant: 'acme', stream: 'orders' }
  const { url: portal } = await make<PortalLink>(api, '/v1/portal-links', link)
  const bearer = by === 'portal' ? portal.split('#token=')[1] : key
  const names = new Map<string, string>()
  const numbers: string[] = []
  let own = ''
  let failed = new Map<string, number>()

  /** A webhook of acme, as the operator creates it. */
  const webhook = async (settings: object = {}): Promise<string> => {
    const input = { stream: 'orders', url, tenant: 'acme', ...settings }
    return (await asAcme(() => make<CreatedWebhook>(api, '/v1/webhooks', input))).id
  }
  await webhook({ paused: true })
  await retire(db, { disabled: await webhook(), expired: await webhook({ format: 'mcp' }) })

  const askAs = (path: string, init: RequestInit = {}): Promise<Response> =>
    api.raw(path, {
      ...init,
      headers: { authorization: `Bearer ${bearer}`, 'content-type': 'application/json', ...init.headers },
    })
  const nameOf = (token: string): string => {
    if (/^\d{4}-/.test(token)) return '«time»'
    if (!names.has(token)) names.set(token, `«${names.size}»`)
    if (/^\d+$/.test(token) && !numbers.includes(token)) numbers.push(token)
    return names.get(token)!
  }
  const numberCalled = (name: string): string =>
    String(failed.get(name) ?? numbers[Number(name) % numbers.length] ?? 0)
  const fill = (text: string): string =>
    text
      .replace(/\{own\}/g, own)
      .replace(/\{foreign\}/g, text.includes('/keys/') ? foreign.key : foreign.wh)
      .replace(/#\{(\w+)\}/g, (_, name: string) => numberCalled(name))
      .replace(/"?\{(\w+)\}"?/g, (_, name: string) => numberCalled(name))

  return {
    async ask({ method, path, body, headers }) {
      const answer = await asAcme(() =>
        askAs(fill(path), {
          method,
          ...(headers && { headers }),
          ...(body === undefined ? {} : { body: fill(JSON.stringify(body)) }),
        }),
      )
      const text = await answer.text()
      // an age depends on when it was asked for
      const ageless = text.replace(/"lagMs":[1-9]\d*/g, '"lagMs":"some"')
      const told = `${answer.status} ${JSON.stringify([...answer.headers])} ${ageless}`
      const real = realNumbersIn(told)
      if (real.length > 0) throw new Error(`${method} ${path} tells the real number ${real[0]}: ${told}`)
      return told.replace(tokens, nameOf)
    },
    async freshWebhook() {
      await publish(api, 'orders', 'acme', troubles.length)
      own = await webhook()
      await troubled(db, own, 'acme')
      const answer = await askAs(`/v1/webhooks/${own}/deliveries`)
      const { deliveries } = await expectJson<{ deliveries: WebhookDelivery[] }>(answer, 200)
      failed = new Map(troubles.map((state, at) => [state, deliveries[at]!.offset]))
    },
    async others() {
      if (crowded) await publish(api, 'orders', 'globex')
    },
    async trim() {
      const [row] = await runQuery<{ last: string }>(db, sql`select millrace.last_offset()::text as last`)
      await trimStream(db, 'orders', Number(row!.last))
    },
    async suspend() {
      await expectJson(await api.call('POST', '/v1/tenants/acme/suspend'), 200)
    },
    rowsOfOthers: () => rowsWith(db, ['globex', foreign.wh, foreign.key]),
    close: server.close,
  }
}

async function startServer(crowded: boolean): Promise<HttpTarget> {
  const database = await createMigratedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  const rootKey = 'a-root-key-for-these-tests'
  const app = createApp({
    ...{ db, rootKey, ports: createSystemPorts(), targetPolicy: {}, sealer, workRoutes },
    metrics: async () => `events_total ${crowded ? 100 : 1}\n`,
    channels: { notify: async () => {} },
    docRoutes: docRoutes('1'),
    mcpRoutes: mcpRoutes({
      ...{ tools: ['publish', 'send', 'redrive'], issuer: null, url: null, tenantClaim: null },
    }),
    delivery: () => willingEndpoints,
  })
  return {
    ...{ db, rootKey },
    fetch: async (request) => app.fetch(request),
    async close() {
      await db.close()
      await database.drop()
    },
  }
}

/** Whatever is sent arrives. */
const willingEndpoints = {
  tell: async (_, message) => arrived(JSON.stringify(message)),
  attempt: async () => arrived(''),
} satisfies Partial<Delivery> as unknown as Delivery

function arrived(body: string): SendResult {
  return { kind: 'answer', status: 200, retryAfter: null, body, durationMs: 5 }
}

/** While it runs, random bytes follow from the seed; not for two at once. */
async function predictably<T>(seed: number, work: () => Promise<T>): Promise<T> {
  let state = seed * 1_000
  const random = vi.spyOn(crypto, 'getRandomValues').mockImplementation((array) => {
    const bytes = array as unknown as Uint8Array
    for (let at = 0; at < bytes.length; at++) {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) | 0
      bytes[at] = state >>> 24
    }
    return array
  })
  try {
    return await work()
  } finally {
    random.mockRestore()
  }
}

/** Ids, secrets, times, and numbers that are too large for a count. */
const tokens =
  /mr_token_[\w.-]+|evt_\w+|wh_[0-9A-Za-z]{20}|(?:mr_)?key_[0-9a-f]{20,}|wh(?:sec|sk|pk)_[\w+/=]+|\d{4}-\d\d-\d\dT[\d:.]+Z|\b\d{7,}\b/g

async function make<Made>(api: Api, path: string, input: object): Promise<Made> {
  return expectJson<Made>(await api.call('POST', path, input), 201)
}

async function publish(api: Api, stream: string, tenant: string | null, count = 1): Promise<void> {
  const event = { type: 'a', key: tenant, data: { tenant }, tenant }
  await make(
    api,
    `/v1/streams/${stream}/events`,
    Array.from({ length: count }, () => event),
  )
}

/** Everything that there can be, of others than acme: the names are those that acme asks for, too. */
async function populate(api: Api): Promise<typeof nobody> {
  for (const stream of ['orders', 'globex', 'orders']) await publish(api, stream, 'globex')
  await publish(api, 'orders', null)
  const key = { 'idempotency-key': 'taken' }
  await api.call('POST', '/v1/streams/orders/events', { type: 'a', data: 'globex', tenant: 'globex' }, key)
  const hook = { url, tenant: 'globex', description: 'globex' }
  const { id } = await make<CreatedWebhook>(api, '/v1/webhooks', { ...hook, stream: 'orders' })
  await make(api, '/v1/webhooks', orAllTenants({ ...hook, stream: 'globex', tenant: null }))
  await troubled(api.db, id, 'globex')
  const granted = { name: 'globex', scopes: ['read'], tenant: 'globex', streams: ['orders'] }
  const made = await make<CreatedKey>(api, '/v1/keys', granted)
  await make(api, '/v1/queues/globex/messages', { data: 'globex' })
  const rest: [string, string, object][] = [
    ['PUT', '/v1/streams/orders/consumers/globex', { offset: 1 }],
    ['PUT', '/v1/topics/globex/queues/globex', {}],
    ['POST', '/v1/locks/globex', { ttlMs: 600_000 }],
    ['PUT', '/v1/schedules/globex', { target: { kind: 'queue', name: 'globex' }, everyMs: 1e9, data: 1 }],
    ['PUT', '/v1/tenants/globex', { description: 'Globex Corp.' }],
  ]
  for (const [method, path, body] of rest) {
    const { ok, status } = await api.call(method, path, body)
    if (!ok) throw new Error(`${method} ${path} answered ${status}`)
  }
  return { wh: id, key: made.id }
}

const { paths, components } = openApiDocument('1')

/** Each operation of the API, for each kind of thing that it can be asked about: what others have, too. */
export function requestsOfAllRoutes(): TenantRequest[] {
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, { requestBody }]) => {
      const schema = requestBody?.content['application/json']?.schema
      const body = schema === undefined ? undefined : sampleOf(schema)
      return addressesOf(path).map((address) => ({ method: method.toUpperCase(), path: address, body }))
    }),
  )
}

/** What an agent with a key of acme can ask, of a stream that is open to it and of others. */
export function requestsOfAgents(): TenantRequest[] {
  const offsets = ['{0}', '{1}', 5, 2 ** 49, '{blocked}', '{trimmed}']
  const tools: [string, object][] = [
    ['list_streams', {}],
    ...offsets.flatMap((offset): [string, object][] => [
      ['read_events', { stream: 'orders', after: offset }],
      ['search_events', { stream: 'orders', before: offset }],
      ['get_event', { stream: 'orders', offset }],
      ['get_deliveries', { stream: 'orders', offset }],
    ]),
    ['search_events', { stream: 'orders', key: 'globex' }],
    ['read_events', { stream: 'globex' }],
    ['publish_event', { stream: 'orders', type: 'a', data: 1 }],
    ['send_message', { queue: 'globex', data: 1 }],
    ['redrive', { queue: 'globex' }],
    ['redrive', { webhook: '{foreign}' }],
    ['redrive', { webhook: '{own}' }],
  ]
  const delivery = { url, secret: `whsec_${btoa('7'.repeat(32))}` }
  const places = [
    {},
    ...['0', '5', '#{0}', '#{1}', '#{blocked}', '#{trimmed}'].flatMap((cursor) => [
      { cursor },
      { cursor, maxAgeMs: 0 },
    ]),
  ]
  const wanted = { name: 'event.published', arguments: { stream: 'orders' } }
  const calls: [string, object][] = [
    ['tools/list', {}],
    ['events/list', {}],
    ...tools.map(([name, given]): [string, object] => ['tools/call', { name, arguments: given }]),
    ...places.flatMap((place): [string, object][] => [
      ['events/poll', { ...wanted, ...place }],
      ['events/subscribe', { ...wanted, ...place, delivery }],
      ['events/unsubscribe', { ...wanted, delivery }],
    ]),
  ]
  return calls.map(([method, params]) => ({
    ...{ method: 'POST', path: '/mcp' },
    body: { jsonrpc: '2.0', id: 1, method, params },
  }))
}

function addressesOf(path: string): string[] {
  const choices: Record<string, string[]> = {
    id: ['{own}', '{foreign}'],
    offset: ['{0}', '5', ...troubles.map((state) => `{${state}}`)],
    stream: ['orders', 'globex', 'nowhere'],
  }
  const [, name] =
    /\{(\w+)\}/.exec(path.replace(/\{(own|foreign|blocked|retrying|dead|trimmed|\d+)\}/g, '')) ?? []
  if (name === undefined) return [path]
  return (choices[name] ?? ['globex', 'nobody']).flatMap((value) =>
    addressesOf(path.replace(`{${name}}`, value)),
  )
}

/** A body that an operation takes, with the members that matter here where there are such. */
function sampleOf(schema: Schema, name = ''): unknown {
  const known = { url, stream: 'orders', tenant: null, offset: '{1}', scopes: ['read'], secret: null }[name]
  if (known !== undefined) return known
  if (schema.$ref !== undefined)
    return sampleOf(components.schemas[schema.$ref.replace('#/components/schemas/', '')]!)
  if (schema.oneOf !== undefined) return sampleOf(schema.oneOf[0]!)
  if (schema.enum !== undefined) return schema.enum[0]
  const { properties = {}, required = [] } = schema
  switch ([schema.type].flat()[0]) {
    case 'object':
      return Object.fromEntries(
        [...new Set([...required, ...(properties.offset ? ['offset'] : [])])].map((member) => [
          member,
          sampleOf(properties[member]!, member),
        ]),
      )
    case 'array':
      return [sampleOf(schema.items ?? {})]
    case 'integer':
    case 'number':
      return schema.minimum ?? 1000
    case 'boolean':
      return true
    default:
      return 'globex'
  }
}
