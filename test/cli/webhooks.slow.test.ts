import { eq } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { idsFrom, linksFilter } from '../server/scopes/support/ids.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { envOf, run, type CommandResult } from './support/run.ts'

let server: ApiServer

beforeAll(async () => {
  server = await startApiServer()
})
afterAll(() => server.close())

const webhooks = (...args: string[]): Promise<CommandResult> =>
  run(['webhooks', ...args], { env: envOf(server) })

describe('millrace webhooks', () => {
  it('creates one with all that it is told, and shows its secret this once', async () => {
    const target = ['orders', 'https://example.com/hook']
    const filter = ['--types', 'a,b*', '--ordering', 'stream', '--from', 'start', '--format', 'cloudevents']
    const sending = [
      '--max-attempts',
      '3',
      '--timeout-ms',
      '2000',
      '--rate-limit',
      '5',
      '--header',
      'x-a=b=c',
    ]
    const created = await webhooks('create', ...target, ...filter, ...sending, '--signature', 'v1a')
    expect([created.code, created.err]).toEqual([0, ''])
    expect(created.out).toMatch(
      /^✓ created (wh_\w+): orders → https:\/\/example\.com\/hook for all tenants\n {2}secret {6}whsk_\S+ \(shown only once\)\n {2}public key {2}whpk_\S+\n$/,
    )
    const id = /wh_\w+/.exec(created.out)![0]
    const shown = await webhooks('show', id, '--json')
    expect(JSON.parse(shown.out)).toMatchObject({
      types: ['a', 'b*'],
      ordering: 'stream',
      format: 'cloudevents',
      signature: 'v1a',
      maxAttempts: 3,
      timeoutMs: 2000,
      rateLimit: 5,
      headers: { 'x-a': 'b=c' },
    })
    const text = await webhooks('show', id)
    expect(text.out).toMatch(/^id +wh_\w+\nstream +orders\n/)
    expect(text.out + shown.out).not.toContain('whsk_')
  })

  it('lists all of them, over as many pages as there are, and deletes', async () => {
    for (let count = 0; count < 101; count++) {
      await webhooks('create', 'paged', `http://127.0.0.1:9/${count}`)
    }
    const listed = await webhooks('list', '--stream', 'paged', '--json')
    const ids = listed.out
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { id: string }).id)
    expect(new Set(ids).size).toBe(101)
    expect(await webhooks('delete', ids[0]!)).toEqual({ code: 0, out: `✓ deleted ${ids[0]}\n`, err: '' })
    const [head, ...rows] = (await webhooks('list', '--stream', 'paged')).out.trim().split('\n')
    expect(head).toMatch(/^id +stream +tenant +state +lag +retrying +dead +url +problems$/)
    expect(rows).toHaveLength(100)
    expect(rows[0]).toMatch(
      /^wh_\w{20} {2}paged {3}– {7}active {2}0 {4}0 {9}0 {5}http:\/\/127\.0\.0\.1:9\/\d+ +–$/,
    )
  })

  it('says on stderr that there are none', async () => {
    const { code, out, err } = await webhooks('list', '--stream', 'nothing')
    expect([code, out]).toEqual([0, ''])
    expect(err).toContain('There are no such webhooks')
  })

  it('shows which webhooks are suspended with their tenant', async () => {
    await webhooks('create', 'tenants', 'https://example.com/hook', '--tenant', 'acme')
    await run(['tenants', 'suspend', 'acme'], { env: envOf(server) })
    const { out } = await webhooks('list', '--tenant', 'acme')
    expect(out).toMatch(/^wh_\w+ +tenants +acme +suspended +0 /m)
  })

  it('lists only the webhooks that fail', async () => {
    const urls = ['https://example.com/fine', 'https://example.com/broken']
    for (const url of urls) await webhooks('create', 'failing', url)
    const { webhooks: table } = server.db.tables
    const failing = { failingSince: new Date(), disableAfter: new Date() }
    await server.db.drizzle.update(table).set(failing).where(eq(table.url, urls[1]!))
    const { out } = await webhooks('list', '--stream', 'failing', '--failing')
    expect(out.trim().split('\n').slice(1)).toEqual([expect.stringMatching(/broken +failing$/)])
    expect((await webhooks('list', '--stream', 'failing', '--problem', 'any')).out).toBe(out)
  })

  it("repeats the server's refusal in one line", async () => {
    expect(await webhooks('create', 'a', 'ftp://host')).toMatchObject({
      code: 1,
      err: 'millrace: url must start with https:// (INVALID_INPUT)\n',
    })
    const problem = { code: 'TARGET_FORBIDDEN', detail: 'url must start with https://' }
    const fetch = async (): Promise<Response> => Response.json(problem, { status: 400 })
    const strict = await run(['webhooks', 'create', 'a', 'http://host'], { env: envOf(server), fetch })
    expect(strict.err).toContain('run the server with MILLRACE_ALLOW_INSECURE_TARGETS=1')
    expect(await webhooks('show', 'wh_none')).toMatchObject({
      code: 1,
      err: expect.stringContaining('(NOT_FOUND)'),
    })
    expect(await webhooks('create', 'a', 'https://a', '--ordering', 'any')).toMatchObject({
      code: 2,
      err: expect.stringContaining('It must be stream, key or none.'),
    })
  })

  it('prints its help on stderr and exits with 2 without a command of its own', async () => {
    const { code, out, err } = await webhooks()
    expect([code, out]).toEqual([2, ''])
    expect(err).toMatch(/^Usage: millrace webhooks/)
  })
})

it('takes a filter of 1,000 ids, and prints all of it', async () => {
  const filter = linksFilter(idsFrom(0))
  const created = await webhooks(
    'create',
    'links',
    'https://example.com/',
    '--filter',
    JSON.stringify(filter),
    '--json',
  )
  const { out } = await webhooks('show', (JSON.parse(created.out) as { id: string }).id)
  expect(out).toContain(JSON.stringify(filter))
})
