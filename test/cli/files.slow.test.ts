import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { strToU8, zipSync } from 'fflate'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { readEntries } from '../../src/cli/files/entries.ts'
import { createClient, type Client } from '../../src/client/client.ts'
import { folderWith, savedAs } from '../support/folder-with.ts'
import { isInstalled } from '../support/installed.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { envOf, run, start, type CommandOptions, type CommandResult } from './support/run.ts'

let server: ApiServer
let client: Client
beforeAll(async () => {
  server = await startApiServer()
  client = createClient({ url: server.url, key: server.rootKey })
})
afterAll(() => server.close())

const cli = (words: string, stdin?: CommandOptions['stdin']): Promise<CommandResult> =>
  run(words.split(' '), { env: envOf(server), stdin })

async function stored(stream: string): Promise<string[]> {
  return (await client.stream(stream).read({ limit: 1000 })).events.map(({ dataText }) => dataText)
}

const shapes: [string, (values: object[]) => string][] = [
  ['NDJSON', (values) => values.map((value) => `\n${JSON.stringify(value)}\n`).join('')],
  ['an array on one line', (values) => JSON.stringify(values)],
  ['an indented array', (values) => JSON.stringify(values, null, 2)],
  ['indented objects', (values) => values.map((value) => JSON.stringify(value, null, '\t')).join('\n')],
]

describe.each(shapes)('%s', (_shape, write) => {
  it.each(savedAs)('gives the same events, types and endpoints in %s', async (_encoding, save) => {
    const [stream, text] = [crypto.randomUUID(), 'é😀 "}],\\']
    await cli(`publish ${stream} --ndjson -`, save(write([text, 1].map((data) => ({ type: 'a', data })))))
    expect(await stored(stream)).toEqual([JSON.stringify(text), '1'])
    const types = [{ type: 'a', description: text, schema: { type: 'object' } }]
    await cli(`types apply ${stream} -`, save(write(types)))
    expect(await client.eventTypes.list(stream)).toMatchObject(types)
    const endpoints = [{ tenant: 'a', url: 'https://a.example/', description: text }]
    await cli(`import ${stream} -`, save(write(endpoints)))
    expect((await client.webhooks.list({ stream })).webhooks).toMatchObject(endpoints)
  })

  it('continues where it says, without a gap or a repeat', async () => {
    const stream = crypto.randomUUID()
    const events = Array.from({ length: 503 }, (_, index) => ({ type: 'a', data: [[index]] }))
    const { err } = await cli(`publish ${stream} --ndjson -`, write([...events, {}]))
    await cli(`publish ${stream} --ndjson - ${/continue with (.*)/.exec(err)?.[1]}`, write(events))
    expect((await stored(stream)).map((text) => JSON.parse(text) as unknown)).toEqual(
      events.map(({ data }) => data),
    )
  })
})

it('agrees with JSON.parse on an array with any one byte missing, read byte by byte', async () => {
  const whole = String.raw`[ {"a":"\\","b":["\"]",{}]},${'\n'}12 ,"x,",[[],null],{"c":{"d":true}} ]`
  async function cut(text: string): Promise<unknown> {
    const chunks = Readable.from(Array.from(Buffer.from(text), (byte) => Buffer.of(byte)))
    const values: unknown[] = []
    for await (const entry of readEntries({ chunks, totalBytes: null })) values.push(JSON.parse(entry.text))
    return values
  }
  for (let at = 0; at <= whole.length; at++) {
    const text = whole.slice(0, at) + whole.slice(at + 1)
    const expected: unknown = await Promise.resolve(text)
      .then(JSON.parse)
      .catch(() => 'invalid')
    expect([text, await cut(text).catch(() => 'invalid')]).toEqual([text, expected])
  }
})

it('publishes each batch of an array on one line, once', async () => {
  const text = JSON.stringify(Array.from({ length: 1000 }, () => ({ type: 'a', data: 1 })))
  for (const _ of [1, 2]) await cli('publish line --ndjson - --idempotency-key k', text)
  expect((await cli('tail line --json')).out.trim().split('\n')).toHaveLength(1000)
})

it('names a line that is cut off, and can begin after it', async () => {
  const text = '{"type":"a","data":[1\n{"type":"a","data":2}'
  expect((await cli('publish cut --ndjson -', text)).err).toContain('line 1 is not valid JSON')
  await cli('publish cut --ndjson - --from-line 2', text)
  expect(await stored('cut')).toEqual(['2'])
})

it('S9: publishes what tail prints byte for byte, or as it was edited', async () => {
  const dataText = '{\r\n\t"n": 12345678901234567890,\n  "n": 1.0 }'
  const fields = { type: 'a', key: 'k', tenant: 't', headers: { h: '1' } }
  await cli('publish original --ndjson -', `[{"data":${dataText},${JSON.stringify(fields).slice(1)}]`)
  const { out } = await cli('tail original --json')
  await cli('publish copy --ndjson -', out + out.replace('1.0', '2.0'))
  expect((await client.stream('copy').read()).events).toMatchObject([
    { ...fields, dataText },
    { data: { n: 2 } },
  ])
})

it('applies the types that list prints', async () => {
  const fields = { description: 'A', schema: { const: 'a\u2028b' }, example: 'a\u2028b', deprecated: true }
  const { updatedAt: _, ...type } = await client.eventTypes.set('listed', 'a', fields)
  await cli('types apply applied -', (await cli('types list listed --json')).out)
  expect(await client.eventTypes.list('applied')).toMatchObject([type])
})

it('reports endpoints and shows progress before the input has ended', async () => {
  const stdin = new Readable({ read() {} })
  stdin.push(`[${'{},'.repeat(1100)}`)
  const command = start(['import', 's', '-', '--json'], { env: envOf(server), stdin, tty: true })
  await command.until((out, err) => out !== '' && err.includes(' endpoints, '))
  for (const rest of ['{}]', null]) stdin.push(rest)
  expect([await command.done, command.out().trim().split('\n').length]).toEqual([1, 1101])
})

it('names UTF-16 that is cut off', async () => {
  const { err } = await cli('types apply s -', Buffer.from('\ufeff{"ty', 'utf16le').subarray(0, -1))
  expect(err).toContain('stdin is not valid UTF-16')
})

it('refuses UTF-16 without a byte-order mark', async () => {
  const { err } = await cli('publish s --ndjson -', Buffer.from('{"type":"a","data":1}', 'utf16le'))
  expect(err).toContain('UTF-16 without a byte-order mark: save it as UTF-8')
})

/** Runs the first command that the refusal of a file shows, and returns its output. */
async function converted(words: string, content: string | Uint8Array): Promise<string> {
  const { code, out, err } = await cli(words, content)
  expect(code).toBe(1)
  const [, command] = /`(.*? FILE).*?`/.exec(out + err)!
  const file = join(folderWith({ export: content }), 'export')
  return execFileSync('sh', ['-c', command!.replace('FILE', file)], { encoding: 'utf8' })
}

describe.runIf(isInstalled('jq'))('the conversion in a refusal', () => {
  const data = { lines: [{ sku: 'é' }] }
  const ofSvix = { id: 'msg_1', eventType: 'a', eventId: null, payload: data, channels: null }
  const ofInngest = { internal_id: '01H', name: 'a', data, ts: 1 }
  it.each([
    ["Svix's messages", { data: [ofSvix], iterator: null, done: true }],
    ["pg-boss's jobs", { id: crypto.randomUUID(), name: 'a', data, state: 'created', retry_limit: 2 }],
    ["BullMQ's jobs", [{ id: '1', name: 'a', data, opts: { attempts: 0 }, attemptsMade: 0 }]],
    ["Inngest's events", { data: [ofInngest], metadata: { fetched_at: '2026-01-15' } }],
    ["an API's response", { data: [{ type: 'a', data }], has_more: false }],
  ])('makes events of %s', async (_name, value) => {
    const words = `publish ${crypto.randomUUID()} --ndjson -`
    expect((await cli(words, await converted(words, JSON.stringify(value)))).code).toBe(0)
    expect((await client.stream(words.split(' ')[1]!).read()).events).toMatchObject([{ type: 'a', data }])
  })

  it.each(['', ' --table'])("makes endpoints of an API's response: import%s", async (flag) => {
    const [stream, endpoint] = [crypto.randomUUID(), { tenant: 'acme', url: 'https://a.example/' }]
    const words = `import ${stream} -${flag}`
    await cli(words, await converted(words, JSON.stringify({ data: [{ id: 'a', ...endpoint }] })))
    expect((await client.webhooks.list({ stream })).webhooks).toMatchObject([endpoint])
  })
})

it.runIf(isInstalled('xlsx2csv'))('the conversion in a refusal makes endpoints of a workbook', async () => {
  const cellOf = (text: string, at: number, row: number): string =>
    `<c r="${'ABC'[at]}${row}" t="inlineStr"><is><t>${text}</t></is></c>`
  const rows = ['id url tenant', '1 https://a.example/ 007é'].map(
    (row, at) =>
      `<row r="${at + 1}">${row
        .split(' ')
        .map((text, column) => cellOf(text, column, at + 1))
        .join('')}</row>`,
  )
  const [formats, type] = [
    'http://schemas.openxmlformats.org',
    'application/vnd.openxmlformats-officedocument.spreadsheetml',
  ]
  const main = `xmlns="${formats}/spreadsheetml/2006/main"`
  const workbook = zipSync({
    '[Content_Types].xml': strToU8(
      `<Types xmlns="${formats}/package/2006/content-types"><Override PartName="/xl/workbook.xml" ContentType="${type}.sheet.main+xml"/><Override PartName="/xl/worksheets/sheet1.xml" ContentType="${type}.worksheet+xml"/></Types>`,
    ),
    'xl/workbook.xml': strToU8(`<workbook ${main}><sheets><sheet name="a" sheetId="1"/></sheets></workbook>`),
    'xl/worksheets/sheet1.xml': strToU8(
      `<worksheet ${main}><sheetData>${rows.join('')}</sheetData></worksheet>`,
    ),
  })
  await cli('import workbook -', await converted('import workbook -', workbook))
  expect((await client.webhooks.list({ stream: 'workbook' })).webhooks).toMatchObject([{ tenant: '007é' }])
})

it('imports settings in the spelling of any SDK', async () => {
  const url = 'https://a.example/'
  const lines = [
    { id: 'a', app: 'acme', url, disabled: true, filter_types: ['o'] },
    { id: 'b', app: 'acme', url, Disabled: true, FilterTypes: ['o'] },
    { tenant: 'acme', Type: 'webhook', config: { url }, Topics: ['o'], disabledAt: '2026-01-15' },
  ]
  const { code, out, err } = await cli('import spellings -', JSON.stringify(lines))
  expect(code, out + err).toBe(0)
  const { webhooks } = await client.webhooks.list({ stream: 'spellings' })
  expect(webhooks).toMatchObject(lines.map(() => ({ types: ['o'], state: 'paused' })))
})

it.each([
  ['import s -', { app: 'a', URL: 'https://a.example/' }, 'URL must be spelled "url"'],
  ['import s -', { app: 'a', disabled: false, Disabled: true }, 'disabled is given in two spellings'],
  ['types apply s -', { type: 'object', properties: {} }, 'is a bare JSON Schema'],
  ['publish s --ndjson -', { Type: 'x', Data: 1 }, 'write "Type" and "Data" in lower case'],
  ['jobs signal j 1 s ["9007199254740995",1.50,1e3,0,9007199254740993]', {}, 'number 9007199254740993,'],
])('names the cause for %s of %j', async (words, value, cause) => {
  const { code, out, err } = await cli(words, JSON.stringify(value))
  expect(out + err).toContain(cause)
  expect(code).toBe(1)
})
