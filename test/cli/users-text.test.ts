import { afterAll, beforeAll, expect, it } from 'vitest'
import { printable, shortError } from '../../src/cli/printable.ts'
import { table } from '../../src/cli/table.ts'
import { checkedClient } from '../server/http/support/checked-client.ts'
import { ManualJob } from '../work/steps/support/manual-job.ts'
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

it("R20: a run's lines and stacks are escaped, and can't pass for other lines", async () => {
  const job = await ManualJob.create(server.db, async ({ log, step }) => {
    log.warn(`${odd}\nforged`, { [odd]: odd, err: { causes: [null] } })
    log.error(new Error(odd, { cause: new Error('deeper') }))
    await step.run('pay\u202e', () => Promise.reject(new Error(odd)))
  })
  const { id } = await job.start({ maxAttempts: 1 })
  const logs = await printed('jobs', 'logs', job.name, String(id))
  const attempts = await printed('jobs', 'attempts', job.name, String(id))
  expect(logs).toContain(
    `Z warn  ${escaped}\n    forged {"${escaped}":"${escaped}","err":{"causes":[null]}}\n`,
  )
  expect(logs).toMatch(/\n {8}at .*users-text.test.ts[^]*\n {4}Caused by: Error: deeper\n/)
  expect(attempts).toMatch(/^\S+ attempt 1 of step "pay\\u202e" failed after \d+ ms\n {4}Error: a\\u009b/)
  const client = checkedClient(server.db).job(job.name)
  const answers = { logs: (await client.logs(id)).lines, attempts: await client.attempts(id) }
  for (const [command, items] of Object.entries(answers)) {
    const json = await printed('jobs', command, job.name, String(id), '--json')
    expect(
      json
        .trim()
        .split('\n')
        .map((line): unknown => JSON.parse(line)),
    ).toEqual(items)
    expect(logs + attempts + json).not.toMatch(/[\u009b\u202e\u2028\u200b]/)
  }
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

it('a table aligns wide characters, accents and colours', async () => {
  const rows = ['東京', 'Zoe\u0308', '👩‍💻', '\u001b[31mab\u001b[39m'].map((name) => [name, 'x'])
  const lines = (await table(['a', 'b'], rows)).trimEnd().split('\n')
  expect(lines.map((line) => / +/.exec(line)![0].length)).toEqual([5, 2, 3, 4, 4])
})

it('a table can have more rows than a call can have arguments', async () => {
  expect(
    await table(
      ['a'],
      Array.from({ length: 150_000 }, () => ['b']),
    ),
  ).toHaveLength(300_002)
})
