import { afterAll, beforeAll, expect, it } from 'vitest'
import { printable, shortError } from '../../src/cli/printable.ts'
import { table } from '../../src/cli/table.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { envOf, run } from './support/run.ts'

let server: ApiServer
beforeAll(async () => {
  server = await startApiServer()
})
afterAll(() => server.close())

async function printed(...args: string[]): Promise<string> {
  const { out, err } = await run(args, { env: envOf(server) })
  return out + err
}

const odd = 'a\u009b2J\u202e\u2028\u200bz'
const escaped = String.raw`a\u009b2J\u202e\u2028\u200bz`

it.each([[[]], [['--json']]])('what a terminal would obey or hide is escaped, with %j', async (flags) => {
  for (const args of [
    ['tenants', 'put', odd],
    ['tenants', 'show', odd],
    ['tenants', 'list'],
    ['jobs', 'get', 'reply', odd],
    [odd],
  ])
    expect(await printed(...args, ...flags)).toContain(escaped)
})

it('data keeps its numbers, and stays on one line', async () => {
  const data = '{\n  "id":12345678901234567891,"far":1e400}'
  const line = '{ "id":12345678901234567891,"far":1e400}'
  await printed('queues', 'send', 'mails', data)
  const claimed = await printed('queues', 'claim', 'mails', '--json')
  expect(claimed).toContain(`"data":${line}`)
  expect(JSON.parse(claimed)).toMatchObject({ dataText: data })
  await printed('schedules', 'put', 'daily', data, '--queue', 'mails', '--cron', '0 3 * * *')
  expect(await printed('schedules', 'show', 'daily')).toContain(line)
})

it.each([
  [odd, escaped],
  ['acme ', 'acme '],
])('erasing %j is confirmed by typing what is shown', async (tenant, shown) => {
  await printed('tenants', 'put', tenant)
  const { code, err } = await run(['tenants', 'erase', tenant], { env: envOf(server), typed: `${shown}\n` })
  expect(err).toContain(`type ${shown}:`)
  expect(code).toBe(0)
})

it('letters and emoji are neither escaped nor cut in half', () => {
  expect(printable('Zoë 東京 👩‍💻')).toBe('Zoë 東京 👩‍💻')
  expect(shortError('😀'.repeat(40))).toBe(`${'😀'.repeat(29)}…`)
})

it('a table can have more rows than a call can have arguments', () => {
  expect(
    table(
      ['a'],
      Array.from({ length: 150_000 }, () => ['b']),
    ),
  ).toHaveLength(300_002)
})
