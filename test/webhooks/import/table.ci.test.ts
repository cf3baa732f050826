import { Readable } from 'node:stream'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { readCsv } from '../../../src/cli/files/csv.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { envOf, run, type CommandResult } from '../../cli/support/run.ts'
import { freshName } from '../../server/http/suite/target.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { savedAs } from '../../support/folder-with.ts'

let server: ApiServer
let client: Client
beforeAll(async () => {
  server = await startApiServer()
  client = createClient({ url: server.url, key: server.rootKey })
})
afterAll(() => server.close())

const cli = (stream: string, stdin: string | Uint8Array, ...flags: string[]): Promise<CommandResult> =>
  run(['import', stream, '-', ...flags], { env: envOf(server), stdin })

const url = 'https://a.example/'
const secret = `whsec_${Buffer.alloc(32, 'a').toString('base64')}`

const psql = String.raw`id,url,tenant,secret,types,active,headers,description,timeout_ms,created_at
1,${url},acme,${secret},"{a.*,""b c""}",t,"{""x-key"": ""k,;""}","Müller ""A""
two",2000,2026-01-15
2,${url},globex,${secret},{*},f,,,,2026-01-15
`
const excel = `sep=;
ID;URL;Tenant;Secret;Types;Active;Headers;Description;Timeout ms;;
1;${url};acme;${secret};"[""a.*"",""b c""]";WAHR;"{""x-key"": ""k,;""}";"Müller ""A""
two";2000;;
;;;;;;;;;;
2; ${url} ;globex;${secret};*;FALSCH;NULL;"";;;`
const typed = `id, url, tenant, secret, types, active, headers, description, timeout_ms
1, ${url}, acme, ${secret}, "[""a.*"",""b c""]", t, "{""x-key"": ""k,;""}", "Müller ""A""
two", 2000
 \t
2, ${url}, globex, ${secret}, *, f, , "",`
const rows = [
  {
    ...{ id: 1, url, tenant: 'acme', secret, types: ['a.*', 'b c'], active: 1, headers: { 'x-key': 'k,;' } },
    ...{ description: 'Müller "A"\ntwo', timeoutMs: 2000 },
  },
  { id: 2, url, tenant: 'globex', secret, types: '*', active: false, headers: null },
]

const files: [string, string | Uint8Array, ...string[]][] = [
  ['psql', psql],
  ['whole numbers with a point', psql.replace(',2000,', ',2000.0,')],
  ['spaces after commas', typed],
  ['no-break and wide spaces after commas', typed.replaceAll(', ', ', \u00A0\u3000')],
  ['aligned columns', typed.replaceAll(', ', '  , ')],
  ['spaces after semicolons', `sep=;\n${typed.replace(/, |,$/g, '; ')}`],
  ["Excel's semicolons", excel],
  ['semicolons without sep=', excel.replace('sep=;', '')],
  [
    'tabs',
    excel
      .replace('sep=;', '')
      .replace(/;(?!"")/g, '\t')
      .replace('NULL;', 'NULL\t'),
  ],
  ['NDJSON', rows.map((row) => JSON.stringify(row)).join('\n'), '--table'],
  ...savedAs.map(([name, save]): [string, Uint8Array | string] => [name, save(psql)]),
]

it.each(files)('gives the same webhooks from %s', async (_name, file, ...flags) => {
  const stream = freshName()
  const result = await cli(stream, file, '--format', 'raw', ...flags)
  expect(result).toEqual({
    code: 0,
    out: expect.stringMatching(/globex.*it is paused.*\n2 endpoints: 2 created, 0 imported before\n$/),
    err: '1 endpoint with warnings\n',
  })
  const { webhooks } = await client.webhooks.list({ stream })
  expect(webhooks.toSorted((a, b) => a.tenant!.localeCompare(b.tenant!))).toMatchObject([
    {
      ...{ url, tenant: 'acme', types: ['a.*', 'b c'], state: 'active', headers: { 'x-key': 'k,;' } },
      ...{ description: expect.stringMatching(/^Müller "A"\r?\ntwo$/), timeoutMs: 2000, format: 'raw' },
      metadata: { importedFrom: '1' },
    },
    {
      url,
      tenant: 'globex',
      types: null,
      state: 'paused',
      headers: {},
      description: null,
      timeoutMs: 15_000,
    },
  ])
  // it would warn of another secret
  expect(await cli(stream, psql, '--format', 'raw')).toMatchObject({
    out: expect.stringMatching(/^(?!.*differs).*2 endpoints: 0 created, 2 /s),
  })
})

it.each([' as typed ', ' "Big" shop', ' "quoted"', ' "open'])(
  'keeps the description %j in a file whose header has no spaces',
  async (description) => {
    const stream = freshName()
    await cli(stream, `id,tenant,url,description\n1,acme, ${url},${description}`)
    expect((await client.webhooks.list({ stream })).webhooks).toMatchObject([{ description }])
  },
)

it.each([
  ['id,"Notes, own"\n a , b', [' a ', ' b']],
  ['id;"Notes, own, ""old"", new"\n a ; b', [' a ', ' b']],
  ['id, "Notes, own"\n a , b', ['a', 'b']],
  ['size 5";id\n a ; b', [' a ', ' b']],
])('takes no separator or spaces from inside the quotes of a header: %j', async (text, expected) => {
  const source = { chunks: Readable.from([Buffer.from(text)]), totalBytes: null }
  const found: unknown[] = []
  for await (const { cells } of readCsv(source)) found.push(cells)
  expect(found[1]).toEqual(expected)
})

it('drops the same spaces wherever a chunk ends', async () => {
  const bytes = Buffer.from('a, b\r\n\r\n"1\n", " 2" \r\n , ""\n3, "" \n4, ')
  for (let at = 0; at <= bytes.length; at++) {
    const chunks = Readable.from([bytes.subarray(0, at), bytes.subarray(at)])
    const found: unknown[] = []
    for await (const { line, cells } of readCsv({ chunks, totalBytes: null })) found.push([line, ...cells])
    expect(found).toEqual([
      [1, 'a', 'b'],
      [3, '1\n', ' 2'],
      [6, '3', ''],
      [7, '4', null],
    ])
  }
})

const times = ['', 'NULL', 'none', '60000']

it.each([
  ['CSV', ['id,url,tenant,disable_after_ms', ...times.map((ms, n) => `${n},${url}${n},t${n},${ms}`)]],
  [
    'NDJSON',
    ['', null, 'none', 60_000].map((ms, id) =>
      JSON.stringify({ id, url: url + id, tenant: `t${id}`, disable_after_ms: ms }),
    ),
    '--table',
  ],
])('in %s, an empty disable_after_ms is the default, and none is never', async (_name, lines, ...flags) => {
  const stream = freshName()
  await cli(stream, lines.join('\n'), ...flags)
  const { webhooks } = await client.webhooks.list({ stream })
  expect(Object.fromEntries(webhooks.map((one) => [one.tenant, one.disableAfterMs]))).toEqual({
    t0: 432_000_000,
    t1: 432_000_000,
    t2: null,
    t3: 60_000,
  })
})

it('cuts the same rows wherever a chunk ends', async () => {
  const bytes = Buffer.from('\ufeffa;b\r\n"é""\r\n";\r\n\r\n"";"""c"')
  for (let at = 0; at <= bytes.length; at++) {
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield* [bytes.subarray(0, at), bytes.subarray(at)]
    }
    const found: unknown[] = []
    for await (const { line, cells } of readCsv({ chunks: chunks(), totalBytes: null }))
      found.push([line, ...cells])
    expect(found).toEqual([
      [1, 'a', 'b'],
      [2, 'é"\r\n', null],
      [5, '', '"c'],
    ])
  }
})

it('takes a quote inside a cell as it is, and gives the rows before a broken one', async () => {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('sep=|\r\na|b\r\r5" disk\n\n"c')
  }
  const found: unknown[] = []
  const reading = async (): Promise<void> => {
    for await (const { line, cells } of readCsv({ chunks: chunks(), totalBytes: null }))
      found.push([line, ...cells])
  }
  await expect(reading()).rejects.toThrow('line 6 has a quote that is never closed')
  expect(found).toEqual([
    [2, 'a', 'b'],
    [4, '5" disk'],
  ])
})

it.each([
  ['a workbook', 'PK\u0003\u0004\u0014\u0000'],
  ['not text', Buffer.from([0x1f, 0x8b, 8, 0, 0])],
  ['\\copy', ` id | url | secret \n----+-----+-------\n 1 | ${url} | ${secret}\n(1 row)`],
  ['\\copy', `-[ RECORD 1 ]---\nsecret | ${secret}`],
  ['name the columns', `1,${url},acme,${secret},active`],
  ['remove titles', 'Our endpoints,,\nid,url,tenant'],
  ['"team_id" may have to become "tenant"', 'id,url,team_id'],
  ['"signing_key" may have to become "secret"', 'id,url,tenant,signing_key'],
  [
    '"Webhook URL" may have to become "url"',
    'Endpoint ID,Customer,Webhook URL,Signing Secret,Events,Enabled',
  ],
  ['"Endpoint ID" may have to become "id"', 'Endpoint ID,Customer,URL,Signing Secret'],
  ['--ignore: endpoint_id', 'id,url,tenant,endpoint_id'],
  ['remove titles', 'Webhook URL,,\nid,url,tenant'],
  ['name the columns', `1,a.example/url,acme,${secret},active`],
  ['name the columns', `1,a.example/hook,acme,${secret},Billing endpoint`],
  ['--ignore: note', 'id,url,tenant,event_types,note'],
  ['no column "tenant"', 'id,url'],
  ['no column "id"', 'url,tenant'],
  ['two columns for "timeoutMs"', 'id,url,tenant,timeout_ms,timeoutMs'],
  ['line 2 has a quote that is never closed', `id,url,tenant\n1,"${url},a\n2,${url},a`],
  ['line 2 has text after a closing quote', `id,url,tenant\n1,${url},"a\\"b"`],
  ['line 3 has text after a closing quote', `id, url, tenant\n1, , a\n2, ${url}, "a" b`],
  ['tenant begins or ends with white space', `id, url, tenant\n1, ${url}, " a"`],
  ['tenant begins or ends with white space', `id,url,tenant\n1,${url}, a`],
  ['must be a whole number', `id,url,tenant,max_attempts\n1,${url},a,2.000`],
  ['secret has a backslash', `id\turl\ttenant\tsecret\n1\t${url}\ta\tb\\\\c`],
  ['pass --table', JSON.stringify({ id: 1, url, tenant: 'a', types: ['a'] })],
])('says "%s", and creates nothing', async (words, file) => {
  const { code, out, err } = await cli('refused', file)
  expect([code, out + err]).toEqual([1, expect.stringContaining(words)])
  expect(out + err).not.toContain(secret)
  expect((await client.webhooks.list({ stream: 'refused' })).webhooks).toEqual([])
})

it('fails a line that is unclear or damaged, and prints no secret or URL', async () => {
  const good = {
    url: `${url}hush`,
    tenant: 'acme',
    secret,
    types: 'a',
    active: 't',
    filter: '',
    note: 'M\xfcller',
  }
  const cases: [string, object][] = [
    ['secret looks like a number that a spreadsheet has rounded', { secret: '1.23E+18' }],
    ['tenant looks like a number that a spreadsheet has rounded', { tenant: '"1,23E+18"' }],
    ['id looks like a number that a spreadsheet has formatted', { id: '12.0' }],
    ['secret is the error of a spreadsheet', { secret: '#NAME?' }],
    ['secret begins like text that was protected', { secret: "'hush" }],
    ['secret begins or ends with white space', { secret: `${secret} ` }],
    ['secret contains a line break', { secret: '"hush\thush"' }],
    ['secret is not UTF-8, but perhaps Windows-1252', { secret: 'hush\xe4' }],
    ['secret looks like UTF-8 that was opened as', { secret: Buffer.from('hushÃ¤').toString('latin1') }],
    ['secret is a word for NULL', { secret: '\\N' }],
    ['it has no tenant', { tenant: '' }],
    ['tenant must not be empty', { tenant: '""' }],
    ['id is missing', { id: '' }],
    ['types is empty', { types: '' }],
    ['types is empty', { types: '{}' }],
    ['types is unclear', { types: 'a;b' }],
    ['types is not a valid array', { types: '{{a}}' }],
    ['types[0] must be a string', { types: '{NULL}' }],
    ['active must be true or false', { active: '' }],
    ['filter is not valid JSON', { filter: '{hush}' }],
    ['it has 9 cells, but there are 8 columns', { types: 'a,b' }],
  ]
  const lines = cases.map(([, fields], at) => Object.values({ id: `e${at}`, ...good, ...fields }).join(','))
  const text = [['id', ...Object.keys(good)], ...lines, ['fine', ...Object.values(good)]].join('\n')
  for (const [last, ...flags] of [['new', '--dry-run'], ['created']]) {
    const { code, out } = await cli(
      'lines',
      Buffer.from(text, 'latin1'),
      '--ignore',
      'note',
      '--json',
      ...flags,
    )
    expect(
      out
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as object),
    ).toMatchObject([
      ...cases.map(([words], at) => ({
        line: at + 2,
        result: 'failed',
        problem: expect.stringContaining(words),
      })),
      { result: last },
    ])
    expect([code, /hush|whsec_/.test(out)]).toEqual([1, false])
  }
})

it('keeps long numbers and any text of NDJSON', async () => {
  const line = `{"id":1234567890123456789,"url":"${url}","tenant":" 1.5E+3","secret":"${secret}"}`
  expect((await cli('exact', line, '--table')).code).toBe(0)
  expect((await client.webhooks.list({ stream: 'exact' })).webhooks).toMatchObject([
    { tenant: ' 1.5E+3', metadata: { importedFrom: '1234567890123456789' } },
  ])
})

it('warns if a webhook differs from its line', async () => {
  await cli('differs', `id,url,tenant,secret\n1,${url},a,${secret}`)
  const { out } = await cli('differs', `id,url,tenant,secret\n1,${url}new,a,${secret}`)
  expect(out).toContain('its webhook differs in url, and is not changed')
})

it('reports a long file in a few lines, with one request for each 1,000', async () => {
  const lines = Array.from({ length: 1200 }, (_, n) => `${n % 3},${url}${n},t${Math.floor(n / 3)}`)
  let requests = 0
  const { out, err } = await run(['import', 'long', '-', '--dry-run'], {
    env: envOf(server),
    stdin: ['id,url,tenant', ...lines].join('\n'),
    fetch(input, init) {
      requests += 1
      return fetch(input, init)
    },
  })
  expect(out.trim().split('\n').slice(11)).toEqual([
    '1200 endpoints: 1200 would be created, 0 imported before',
  ])
  expect(err).toMatch(/^1190 more lines: it has no secret.*\n1200 endpoints with warnings\n$/)
  expect(requests).toBe(2)
})

it('warns of types that the stream does not declare, and prints none that could be a secret', async () => {
  const stream = freshName('events')
  const types = ['order.paid', 'order.*', '*', 'order.paid,order.payed', 'invoice.*', secret]
  const file = `id,url,tenant,secret,types\n${types.map((one, at) => `${at},${url}${at},acme,${secret},"${one}"`).join('\n')}`
  expect((await cli(stream, file, '--dry-run')).out).not.toContain('warning')
  await client.eventTypes.set(stream, 'order.paid')
  const { code, out } = await cli(stream, file)
  expect({ code, warnings: out.match(/warning: .*/g) }).toEqual({
    code: 0,
    warnings: [
      'warning: types has "order.payed", which the stream does not declare (line 5)',
      'warning: types has "invoice.*", which the stream does not declare (line 6)',
      'warning: types has an entry that the stream does not declare (line 7)',
    ],
  })
  const svix = { id: 'ep_1', url, app: 'acme', secret, filterTypes: ['order.payed'] }
  expect((await cli(stream, JSON.stringify(svix), '--dry-run')).out).toContain('"order.payed"')
})

it.each(['', '\n', '[]'])(
  'says that the file %j is empty, also with the options for a table',
  async (file) => {
    expect(await cli('events', file, '--format', 'raw', '--ignore', 'name')).toMatchObject({
      code: 0,
      err: 'The file has no endpoints.\n',
    })
  },
)
