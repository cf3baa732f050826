import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { brokenSchemas, schemaFindings } from '../../../src/admin/findings/schema-findings.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { envOf, run, type CommandResult } from '../../cli/support/run.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'

const schema = { properties: { total: { type: 'number' } }, additionalProperties: { type: 'string' } }
const [good, bad] = ['{"total":42.5}', '{"total":"42.50"}']
let server: ApiServer
let client: Client

beforeAll(async () => {
  server = await startApiServer()
  client = createClient({ url: server.url, key: server.rootKey })
})
afterAll(() => server.close())

/** Publishes in SQL, and returns the last offset. */
async function publish(stream: string, data: string, times = 1, type = 'paid'): Promise<number> {
  const [row] = await runQuery<{ last: number }>(
    server.db,
    sql`select max("millrace"."publish_event"(${stream}::text, ${type}::text, ${data}::text))::integer as last
      from generate_series(1, ${times}::integer)`,
  )
  return row!.last
}

function cli(...args: string[]): Promise<CommandResult> {
  return run(args, { env: { ...envOf(server), DATABASE_URL: server.databaseUrl } })
}

it('fails `types check`, and makes both forms of `doctor` warn, once SQL has published an invalid event', async () => {
  await client.eventTypes.set('billing', 'paid', { schema })
  await client.eventTypes.set('billing', 'untyped', {})
  await publish('billing', good, 2)
  await publish('billing', bad, 1, 'untyped')
  expect(await cli('types', 'check', 'billing')).toMatchObject({
    code: 0,
    err: 'billing: checked 2 recent events, none invalid\n',
  })
  const offset = await publish('billing', bad, 2)
  const { code, out } = await cli('types', 'check', 'billing')
  expect(code).toBe(1)
  expect(out).toContain(`the data at /total must be of type number (offset ${offset},`)
  const json = await cli('types', 'check', 'billing', '--json')
  expect([json.code, JSON.parse(json.out)]).toMatchObject([1, { checked: 4, invalid: 2 }])
  for (const args of [[], [server.url]])
    expect((await cli('doctor', ...args)).out).toMatch(
      /! schemas +billing: checked 4 recent events, 2 invalid/,
    )
})

it('says what it has not checked, without failing', async () => {
  for (const type of ['paid', 'sent']) await client.eventTypes.set('rare', type, { schema })
  await client.eventTypes.set('rare', 'untyped', {})
  await publish('rare', good, 1, 'untyped')
  expect(await cli('types', 'check', 'rare')).toMatchObject({
    code: 0,
    err: expect.stringContaining('nothing was checked'),
  })
  const findings = await schemaFindings([{ name: 'rare' }], (name) => client.eventTypes.check(name))
  expect(findings).toMatchObject([{ level: 'note' }])
  await publish('rare', good)
  expect(await cli('types', 'check', 'rare')).toMatchObject({
    code: 0,
    err: expect.stringContaining('1 type had no recent event'),
  })
})

it('names a misspelled type, and fails until it is described', async () => {
  await client.eventTypes.set('typos', 'paid', { schema })
  await publish('typos', good, 37, 'payed')
  await runQuery(server.db, sql`create table public.carts (id int primary key)`)
  await runQuery(server.db, sql`select "millrace"."watch_table"('public.carts', '{id}', 'typos')`)
  await runQuery(server.db, sql`insert into public.carts values (1)`)
  const words = `typos: the stream doesn't describe "payed" (37 events). Correct`
  expect(await cli('types', 'check', 'typos')).toMatchObject({ code: 1, err: expect.stringContaining(words) })
  for (const args of [[], [server.url]])
    expect((await cli('doctor', ...args)).out.replaceAll(/\s+/g, ' ')).toContain(`! schemas ${words}`)
  await client.eventTypes.set('typos', 'payed', {})
  expect(await cli('types', 'check', 'typos')).toMatchObject({ code: 0 })
})

it('fails for a stream without schemas', async () => {
  expect(await cli('types', 'check', 'biling')).toMatchObject({
    code: 1,
    err: expect.stringContaining('no type with a schema'),
  })
})

it("prints a field's name as text", async () => {
  await client.eventTypes.set('escapes', 'paid', { schema })
  await publish('escapes', JSON.stringify({ '\u001b[2Jname': 1 }))
  for (const { out } of [await cli('types', 'check', 'escapes'), await cli('doctor')]) {
    expect(out).toContain('name must be')
    expect(out).not.toContain('\u001b')
  }
})

it.each([
  { limit: 'events', data: good, checked: 1000 },
  { limit: 'bytes', data: JSON.stringify({ note: 'x'.repeat(220_000) }), checked: 20 },
])('stops at its limit of $limit', async ({ limit, data, checked }) => {
  await client.eventTypes.set(limit, 'paid', { schema })
  await publish(limit, bad)
  await publish(limit, data, checked - 1)
  expect(await client.eventTypes.check(limit)).toMatchObject([{ checked, invalid: 1 }])
  await publish(limit, data)
  expect(await client.eventTypes.check(limit)).toMatchObject([{ checked, invalid: 0 }])
})

it('stops for a costly schema, and calls no valid event invalid', async () => {
  const allOf = Array.from({ length: 1000 }, () => ({ type: 'array' }))
  await client.eventTypes.set('costly', 'paid', { schema: { allOf } })
  await publish('costly', JSON.stringify(Array.from({ length: 1000 }, () => 0)), 20)
  expect(await client.eventTypes.check('costly')).toMatchObject([{ checked: 6, invalid: 0 }])
})

it('forgets an event after seven days', async () => {
  await client.eventTypes.set('quiet', 'paid', { schema })
  const offset = await publish('quiet', bad)
  await runQuery(
    server.db,
    sql`update ${server.db.tables.events} set published_at = now() - interval '169 hours' where "offset" = ${offset}::bigint`,
  )
  expect(await client.eventTypes.check('quiet')).toMatchObject([{ checked: 0, lastInvalid: null }])
})

it('says when `doctor` leaves streams out', async () => {
  for (let index = 0; index <= 10; index++) {
    await client.eventTypes.set(`many${index}`, 'paid', { schema })
    await publish(`many${index}`, index === 0 ? bad : good)
  }
  const levels = (await brokenSchemas(server.db)).map(({ level }) => level)
  expect(levels).toEqual(['note'])
})
