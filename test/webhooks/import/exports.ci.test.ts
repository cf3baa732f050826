// What databases and their tools export. The samples of psql, pg_dump and sqlite3 are shortened from their real output.
import { hash } from 'node:crypto'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { run, type CommandResult } from '../../cli/support/run.ts'
import { freshName } from '../../server/http/suite/target.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'

const key = hash('sha256', 'key', 'base64')
let database: Awaited<ReturnType<typeof createMigratedDatabase>>
let app: ReturnType<typeof defineApp>
beforeAll(async () => {
  database = await createMigratedDatabase()
  const env = { MILLRACE_ROOT_KEY: key, MILLRACE_ENCRYPTION_KEY: key }
  app = defineApp({ databaseUrl: database.url, basePath: '', env, log: silentLog })
  app.stream('events', { formats: { legacy: ({ event }) => ({ body: event.dataText }) } })
})
afterAll(async () => {
  await app.close()
  await database.drop()
})

async function cli(stream: string, stdin: string | Uint8Array, ...flags: string[]): Promise<Said> {
  const result = await run(['import', stream, '-', ...flags], {
    env: { MILLRACE_URL: 'http://127.0.0.1:1', MILLRACE_KEY: key },
    fetch: async (input, init) => app.fetch(new Request(input, init)),
    stdin,
  })
  return { ...result, said: result.out + result.err }
}
type Said = CommandResult & { said: string }

const dryRun = (file: string | Uint8Array, ...flags: string[]): Promise<Said> =>
  cli('events', file, '--dry-run', '--table', '--format', 'legacy', ...flags)
const countOf = async (stream: string): Promise<number> =>
  (await app.store.webhooks.list({ stream })).webhooks.length

const url = 'https://a.example/'
const secret = `whsec_${key}`
const row = { id: '1', url, tenant: 'acme', secret }
type Row = Record<string, unknown>
const ndjson = (...rows: Row[]): string => rows.map((one) => JSON.stringify({ ...row, ...one })).join('\n')
function csv(...rows: Row[]): string {
  const all = rows.map((one) => ({ ...row, ...one }))
  const quoted = (cells: unknown[]): string[] => cells.map((one) => `"${String(one).replaceAll('"', '""')}"`)
  return [Object.keys(all[0]!), ...all.map((one) => quoted(Object.values(one)))].join('\n')
}

/** Stores such a line as an import from Svix, as an upgraded database can have it. */
async function importAsSvix(stream: string, id: string): Promise<string> {
  const webhook = { stream, url, tenant: 'acme', secret, format: 'raw', headerPrefix: 'svix' } as const
  return (await app.store.webhooks.create({ ...webhook, metadata: { importedFrom: `svix:${id}` } })).id
}

it.each([{ id: 1 }, { id: 1, tenant: 7 }, { id: crypto.randomUUID() }, { id: 1, topics: ['a'] }])(
  "refuses a table's row without --table: %j",
  async (fields) => {
    const stream = freshName()
    const { code, said } = await cli(stream, ndjson(fields))
    expect([code, said, await countOf(stream)]).toEqual([1, expect.stringContaining('pass --table'), 0])
  },
)

it.each([
  [[], ['--table']],
  [['--table'], []],
])('warns of a line that could be either, and creates one webhook with %j and then %j', async (...runs) => {
  const stream = freshName()
  let all = ''
  for (const flags of runs) all += (await cli(stream, ndjson({ id: 'ep_1' }), ...flags)).said
  expect([all, await countOf(stream)]).toEqual([expect.stringContaining('pass --table'), 1])
})

it.each([{ id: 1, app: 'acme' }, { id: 1, filter_types: null }, { id: `ep_${'a'.repeat(27)}` }])(
  'imports an endpoint of Svix without a warning: %j',
  async (fields) => expect(await cli(freshName(), ndjson(fields))).toMatchObject({ code: 0, err: '' }),
)

it("creates no second webhook for a row that an earlier release took for Svix's", async () => {
  const stream = freshName()
  await importAsSvix(stream, '1')
  expect((await cli(stream, ndjson({ id: 1 }), '--table')).said).toMatch(/exists.*differs in format.*delete/)
  expect((await cli(stream, csv({}))).said).toContain('0 created')
  expect(await cli(stream, ndjson({ id: 1 }))).toMatchObject({
    code: 0,
    out: expect.stringMatching(/exists.*pass --table/),
  })
  expect(await app.store.webhooks.import(stream, [row])).toMatchObject([{ result: 'exists' }])
  expect(await countOf(stream)).toBe(1)
  // another table may have the same ids
  expect((await cli(stream, csv({ url: `${url}other` }))).said).toContain('1 created')
})

it('finds that webhook although the earlier release has rounded its id', async () => {
  const stream = freshName()
  const id = await importAsSvix(stream, '1234567890123456800')
  const { said } = await cli(stream, csv({ id: '1234567890123456789' }))
  expect([said, await countOf(stream)]).toEqual([expect.stringContaining(`webhooks delete ${id}`), 1])
})

it('names the second webhook of a row that an earlier release imported in both ways', async () => {
  const stream = freshName()
  await cli(stream, csv({}))
  const id = await importAsSvix(stream, '1')
  expect((await cli(stream, csv({}))).said).toMatch(new RegExp(`twice.*webhooks delete ${id}`))
})

const doubts: [field: string, words: string, values: unknown[]][] = [
  [
    'secret',
    'binary',
    [String.raw`\x68757368`, '0x68757368', "X'68757368'", "b'hush'", 'BinData(0,"aHVzaA==")'],
  ],
  ['secret', 'binary', ['base64:type15:aHVzaA==', String.raw`\001\377hush`]],
  ['secret', 'encoded', [btoa(secret), Buffer.from(secret).toString('hex')]],
  ['secret', 'encrypted', ['{"p":"hush","h":{"iv":"a"}}', 'eyJpdiI6hush', 'gAAAAABhush', 'vault:v1:hush']],
  ['secret', 'encrypted', ['$2b$10$hush', `${'ab'.repeat(12)}:${'cd'.repeat(32)}`, 'U2FsdGVkX1hush']],
  ['secret', 'cut off', ['hush…', 'hush...', 'whsec_****hush', secret.slice(0, 40)]],
  ['secret', 'placeholder', ['[REDACTED]', '[BLOB - 32 B]', 'System.Byte[]', '[object Object]', 'None']],
  ['secret', 'quotes', ['"hush"']],
  ['secret', 'white space', ['hush   ', 'hush\n']],
  ['tenant', 'number', ['1.23E18', '1.23E+18', '12.0000', '1\u202f234', "1'234"]],
  ['tenant', 'rounded', ['1234567890123456800', '1234567890123450000']],
  ['tenant', 'placeholder', ['NaN', 'undefined', '<null>']],
  ['tenant', 'NULL', ['NULL', String.raw`\N`]],
  ['tenant', 'accents', ['Zoe\u0308']],
  ['tenant', 'ObjectId', ['ObjectId(56362b7701a402b4520677f7)']],
  ['tenant', 'capital', ['6F9619FF-8B86-D011-B42D-00C04FC964FF']],
  ['types', 'write *', ['all', '{ALL}', '%', 'order.%', 'order.>', '{order.#}', '.*', '["^order"]']],
  ['types', 'not the name', ['7', '{1,2}', 'None', 't', '["NULL"]', '-']],
  ['types', 'list', ['{"a,b"}', '["a, b"]', '["[\\"a\\"]"]', '(a,b)']],
  ['types', 'white space', ['["a"," b"]']],
]

it.each(doubts.flatMap(([field, words, values]) => values.map((value) => [field, value, words] as const)))(
  'fails or warns of the %s %j',
  async (field, value, words) => {
    for (const write of [csv, ndjson]) {
      const { said } = await dryRun(write({ [field]: value }))
      expect(said).toMatch(new RegExp(`${field} .*${words.replace('*', '\\*')}`))
      expect(said).not.toContain('hush')
    }
  },
)

it('has no doubts about usual values', async () => {
  const secrets = [secret, 'ab'.repeat(32), key, `whsec_${'aB1'.repeat(14)}_`, crypto.randomUUID(), 'a b\\c']
  const tenants = [
    '9007199254740993',
    crypto.randomUUID(),
    `0x${'ab'.repeat(20)}`,
    'a@b.example',
    '12e34',
    '0',
  ]
  const types = ['*', 'order.*', 'orders/create,a:b', '{"b c",ORDER_PAID}', 'all.done', 'v2']
  const rows = secrets.map((one, id) => ({ id, secret: one, tenant: tenants[id], types: types[id] }))
  for (const write of [csv, ndjson]) expect(await dryRun(write(...rows))).toMatchObject({ code: 0, err: '' })
})

const withTenant = (text: string): string => ndjson({}).replace('"acme"', text)
const throughCopy = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')

it.each([
  ['tenant is a number with', withTenant('9.007199254740992e+15')],
  ['tenant is a number with', withTenant('1.23457E+11')],
  ['"tenant" twice', withTenant('"a","tenant":"b"')],
  ['COPY', throughCopy(ndjson({ secret: 'hush\\hush' }))],
  ['COPY', throughCopy(ndjson({ secret: 'hush\thush' }))],
  ['COPY', throughCopy(ndjson({ tenant: 'acme\\eu' }))],
  ['COPY', throughCopy(ndjson({ headers: { 'x-key': 'hush\\hush' } }))],
  ['same tenant and URL', csv({}, { id: 2 })],
  ['same tenant and URL', csv({ types: 'a.*' }, { id: 2, types: 'b' }, { id: 3, types: 'a.x' })],
  ['it has no "types"', ndjson({ types: ['a'] }, { id: 2, tenant: 'b' })],
  ['earlier lines have no "active"', ndjson({}, { id: 2, tenant: 'b', active: true })],
  ['"deleted_at" is ignored', csv({ deleted_at: '2026-01-15' }), '--ignore', 'deleted_at'],
  ['"isArchived" is ignored', ndjson({ isArchived: true }), '--ignore', 'isArchived'],
  ['"enabled" is ignored', csv({ enabled: 'f' }), '--ignore', 'enabled'],
  ['"status" is ignored', csv({ status: 'disabled' }), '--ignore', 'status'],
  ['"disabled" may have to become "paused"', csv({ disabled: 'f' })],
  ['"deleted_at" may mark rows', csv({ active: 't', deleted_at: '' })],
  ['"tpyes" may have to become "types"', csv({ tpyes: 'a' })],
  ['"excluded_events" may have to become "filter"', csv({ excluded_events: 'a' })],
  ['"channels" may have to become "filter"', csv({ channels: 'a' })],
  ['five days in a table', ndjson({ disableAfterMs: null })],
  ['five days in a table', csv({ disable_after_ms: 'null' })],
  ['or "none" for never', csv({ disable_after_ms: 'never' })],
  ['or "none" for never', ndjson({ disableAfterMs: 0 })],
  ['"filters" may have to become "filter"', csv({ filters: '{}' })],
  ['"subscriptions" may have to become "types"', csv({ subscriptions: 'a' })],
])('says %j (%#)', async (words, file, ...flags) => {
  const { said } = await dryRun(file, ...flags)
  expect(said).toContain(words)
  expect(said).not.toContain('hush')
})

it('has no doubts about one row for each type, or ignored columns that say that a row is in use', async () => {
  const inUse = { deleted_at: '', archived: 'f', enabled: 't', status: 'active' }
  const file = csv({ types: 'a', ...inUse }, { id: 2, types: 'b', ...inUse })
  expect(await dryRun(file, '--ignore', Object.keys(inUse).join())).toMatchObject({ code: 0, err: '' })
})

const ofOldApi = { id: 'we_1', url, customer_id: 'acme', secret, events: ['a'], enabled: true }
it.each([{ data: [ofOldApi] }, ofOldApi])("names --table for another API's endpoints: %#", async (value) => {
  const { code, said } = await cli('events', JSON.stringify(value), '--dry-run')
  expect([code, said]).toEqual([1, expect.stringContaining('--table')])
})

it.each([
  [{ has_more: true }, true],
  [{ iterator: 'ep_1', done: false }, true],
  [{ nextCursor: 'abc' }, true],
  [{ has_more: false, next: null }, false],
  [{ iterator: 'ep_1', done: true }, false],
])('says whether more pages follow a response with %j', async (rest, follow) => {
  for (const flags of [[], ['--table']]) {
    const { said } = await cli('events', JSON.stringify({ data: [ofOldApi], ...rest }), '--dry-run', ...flags)
    expect([said.includes('inside "data"'), said.includes('more pages follow')]).toEqual([true, follow])
  }
})

const json = ndjson({})
it.each([
  ['row_to_json through COPY', 'COPY', throughCopy(ndjson({ secret: 'hush"hush' }))],
  ['json_agg through COPY', 'COPY', throughCopy(`[${json}, \n ${json}]`)],
  ['json_agg with psql -t', 'psql -At', ` [${json}, +\n  ${json}]`],
  ['row_to_json with psql -A', 'psql -At', `row_to_json\n${json}\n(1 row)`],
  ['row_to_json with psql', 'psql -At', `   row_to_json   \n-----------------\n ${json}\n(1 row)`],
  ['row_to_json as CSV', 'psql -At', `"${json.replaceAll('"', '""')}"`],
  ['the footer of psql -A', 'count of rows', `${csv({})}\n(1 row)`],
  ['rows inside an object', 'inside "rows"', `{"rows":[${json}]}`],
  ['pg_dump', 'SQL', '--\n-- PostgreSQL database dump\n--\n'],
  ['pg_dump -Fc', 'not text', 'PGDMP\u0001\u0010\u0000'],
  ['a binary COPY', 'not text', Buffer.from('PGCOPY\n\xff\r\n\0', 'latin1')],
  ['psql -x --csv', 'turn off', 'secret,hush\nid,1'],
  ['psql -H', 'HTML', '<table border="1">\n  <tr>'],
  ['a file of SQLite', 'not text', 'SQLite format 3\u0000\u0010'],
  ['.dump of sqlite3', 'SQL', 'PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;'],
  ['.mode insert', 'SQL', `INSERT INTO "table"(id,url,secret) VALUES(1,'${url}','hush');`],
  ['.mode column', 'printed for people', `id  url                 tenant\n--  ------------------  ------`],
  ['.mode line', 'printed for people', `    id = 1\n   url = ${url}`],
  ['.mode quote', 'name the columns', `'id','url','tenant'\n1,'${url}','acme'`],
  ['mysqldump', 'SQL', '/*M!999999\\- enable the sandbox mode */\n-- MariaDB dump'],
  ['mysql with \\G', 'printed for people', '*************************** 1. row ***************************'],
  ['mongoexport', 'Extended JSON', withTenant('{"$oid":"56362b7701a402b4520677f7"}')],
])('names the cause for %s', async (_name, words, file) => {
  const { code, said } = await dryRun(file)
  expect([code, said]).toEqual([1, expect.stringContaining(words)])
  expect(said).not.toMatch(/hush|whsec_/)
})
