// The limits that count something, against requests that all see room when they start.
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import { createClient } from '../../../src/client/client.ts'
import { call, rootKey, useApps } from '../../app/support/apps.ts'
import { rpc, secret } from '../../server/mcp/support/rpc.ts'
import { startApiServer } from '../../support/api-server.ts'
import { overlapping } from '../../support/overlapping.ts'
import { startReceiver } from '../../support/receiver.ts'

const apps = useApps()
let database: pg.Client
beforeAll(() => (database = new pg.Client(apps.url())).connect())
afterAll(() => database.end())

const times = <Item>(length: number, item: (index: number) => Item): Item[] =>
  Array.from({ length }, (_, index) => item(index))
const statusesOf = (answers: Response[]): number[] => answers.map(({ status }) => status).toSorted()
const count = async (rows: string): Promise<number> =>
  (await database.query(`select from ${rows}`)).rows.length

function send(app: App, route: string, body: unknown, headers: object = {}): Promise<Response> {
  const [method, path] = route.split(' ')
  return app.fetch(
    new Request(`http://app.test/millrace/v1${path}`, {
      method,
      headers: { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body),
    }),
  )
}

/** Gives a customer that many webhooks, and returns a function that creates one more through its portal. */
async function customerWith(
  tenant: string,
  webhooks: number,
): Promise<(headers?: object) => Promise<Response>> {
  const [app, other] = [apps.create(), apps.create()]
  const input = { stream: 'orders', url: 'https://example.com/' }
  const { id } = await app.store.webhooks.create({ ...input, tenant })
  await database.query(
    `insert into millrace.webhooks select (jsonb_populate_record(w, jsonb_build_object('id', w.id || n))).*
      from millrace.webhooks w, generate_series(2, $2) n where w.id = $1`,
    [id, webhooks],
  )
  const authorization = `Bearer ${(await app.portalLink(tenant, { stream: 'orders' })).url.split('#token=')[1]}`
  let turn = 0
  return (headers) => send(turn++ % 2 ? app : other, 'POST /webhooks', input, { authorization, ...headers })
}

const lockTenants = 'select from millrace.tenants for update'

it('a customer gets 500 webhooks on a stream, in all processes together', async () => {
  const create = await customerWith('acme', 498)
  const answers = await overlapping(apps.url(), lockTenants, () => times(6, () => create()))
  expect(statusesOf(answers)).toEqual([201, 201, 403, 403, 403, 403])
  expect(await count(`millrace.webhooks where tenant = 'acme'`)).toBe(500)
})

it('repeats of the request that takes the last place all get its response', async () => {
  const create = await customerWith('globex', 499)
  const repeat = (): Promise<Response> => create({ 'idempotency-key': 'last' })
  const answers = await overlapping(apps.url(), lockTenants, () => times(4, repeat))
  expect(statusesOf([...answers, await repeat()])).toEqual([201, 201, 201, 201, 201])
  expect(await count(`millrace.webhooks where tenant = 'globex'`)).toBe(500)
})

it("all keys of a customer get 10,000 agents' subscriptions together", async () => {
  const [server, receiver] = await Promise.all([startApiServer({ deliver: true }), startReceiver()])
  onTestFinished(() => server.close().then(() => receiver.close()))
  receiver.answer(({ body }) => ({ body: String(body) }))
  const headers = { authorization: `Bearer ${server.rootKey}` }
  await fetch(`${server.url}/v1/streams/orders/agents`, { method: 'PUT', headers })
  const { keys } = createClient({ url: server.url, key: server.rootKey })
  async function subscribe(): Promise<string> {
    const { key } = await keys.create({
      name: 'agent',
      scopes: ['read'],
      tenant: 'acme',
      streams: ['orders'],
    })
    const delivery = { mode: 'webhook', url: receiver.url, secret }
    const wanted = { name: 'event.published', arguments: { stream: 'orders' }, delivery }
    const { error } = await rpc(`${server.url}/mcp`, 'events/subscribe', wanted, { key })
    return error === undefined ? 'subscribed' : JSON.stringify(error.data)
  }
  expect(await subscribe()).toBe('subscribed')
  await server.db.drizzle.execute(
    `insert into millrace.webhooks select (jsonb_populate_record(w, jsonb_build_object('id', w.id || n, 'state', 'paused'))).*
      from millrace.webhooks w, generate_series(2, 9998) n`,
  )
  const lock = 'lock millrace.webhook_secrets in share mode'
  const outcomes = await overlapping(server.databaseUrl, lock, () => times(4, subscribe))
  const refusal = '{"limit":"subscriptions","max":10000}'
  expect(outcomes.toSorted()).toEqual(['subscribed', 'subscribed', refusal, refusal])
})

it.each([
  ['1,000 event types', { rows: 998, example: 'null', patternBytes: 0 }, {}],
  [
    '4 MiB of schemas and examples, counted in bytes',
    { rows: 67, example: `'${JSON.stringify('x'.repeat(60_300))}'`, patternBytes: 0 },
    { example: 'é'.repeat(30_000) },
  ],
  ['patterns of limited size', undefined, { schema: { pattern: 'a{1,1000}' } }],
])('a stream gets %s', async (_, filled, fields) => {
  const [app, stream] = [apps.create(), crypto.randomUUID()]
  await app.store.eventTypes.set(stream, 'probe', fields)
  const { rows } = await database.query(
    `delete from millrace.event_types t using millrace.streams s where s.id = t.stream_id and s.name = $1 returning t.*`,
    [stream],
  )
  const [{ stream_id: id, pattern_bytes: ofOne }] = rows
  // room for two more
  const fill = filled ?? { rows: 1, example: 'null', patternBytes: 16 * 1024 ** 2 - 2 * ofOne }
  await database.query(
    `insert into millrace.event_types (stream_id, type, description, example, deprecated, on_mismatch, pattern_bytes)
      select ${id}, 'old' || n, '', ${fill.example}, false, 'refuse', ${fill.patternBytes} from generate_series(1, ${fill.rows}) n`,
  )
  const answers = await overlapping(
    apps.url(),
    `select from millrace.streams where id = ${id} for update`,
    () => times(5, (index) => send(app, `PUT /streams/${stream}/types/new${index}`, fields)),
  )
  expect(statusesOf(answers)).toEqual([200, 200, 409, 409, 409])
})

it('a webhook signs with 8 secrets, of which one is current', async () => {
  const { webhooks } = apps.create().store
  const { id } = await webhooks.create({ stream: 'rotated', url: 'https://example.com/' })
  for (let turn = 0; turn < 6; turn++) await webhooks.rotateSecret(id)
  await overlapping(apps.url(), `select from millrace.webhooks where id = '${id}' for update`, () =>
    times(4, () => webhooks.rotateSecret(id)),
  )
  const secrets = `millrace.webhook_secrets where webhook_id = '${id}'`
  expect([await count(secrets), await count(`${secrets} and expires_at is null`)]).toEqual([8, 1])
})

it.each([
  ['1,000 early signals', 998, 0],
  ['16 MiB', 1, 16 * 1024 ** 2 - 2],
])('a run keeps %s', async (_, rows, bytes) => {
  const job = apps.create().job('waits', {}, () => {})
  const { id } = await job.send(null)
  await job.signal(id, 'first', 1)
  await database.query(`update millrace.steps set bytes = ${bytes} where run_id = ${id};
    insert into millrace.steps (run_id, name, kind, state, position, attempts, started_at, ended_at, bytes)
      select run_id, name || n, kind, state, position + n, 0, started_at, ended_at, 0
      from millrace.steps, generate_series(2, ${rows}) n where run_id = ${id}`)
  const outcomes = await overlapping(
    apps.url(),
    `select from millrace.messages where id = ${id} for update`,
    () => times(4, (index) => job.signal(id, `more${index}`, 1).catch(({ code }: { code: string }) => code)),
  )
  expect(outcomes.toSorted()).toEqual(['BODY_TOO_LARGE', 'BODY_TOO_LARGE', true, true])
})

it.each(['a key', "an app's own login"])('%s has 500 requests waiting', async (caller) => {
  const app = apps.create({ authorize: () => true })
  const { key } = await app.store.keys.create({ name: 'reader', scopes: ['read'] })
  await call(app, '/v1/streams/followed/events', { type: 't', data: 1 })
  const headers = {
    accept: 'text/event-stream',
    ...(caller === 'a key' && { authorization: `Bearer ${key}` }),
  }
  const answers = await Promise.all(
    times(505, () =>
      app.fetch(new Request('http://app.test/millrace/v1/streams/followed/events', { headers })),
    ),
  )
  await Promise.all(answers.map(({ body }) => body!.cancel()))
  expect(statusesOf(answers)).toEqual([...times(500, () => 200), ...times(5, () => 429)])
})
