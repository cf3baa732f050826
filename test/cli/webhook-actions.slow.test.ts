import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createClient, type Client } from '../../src/client/client.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { startReceiver, type Receiver } from '../support/receiver.ts'
import { envOf, run, type CommandResult } from './support/run.ts'

let server: ApiServer
let receiver: Receiver
let client: Client

beforeAll(async () => {
  server = await startApiServer({ deliver: true })
  receiver = await startReceiver()
  client = createClient({ url: server.url, key: server.rootKey })
})
afterAll(async () => {
  await server.close()
  await receiver.close()
})

const webhooks = (...args: string[]): Promise<CommandResult> =>
  run(['webhooks', ...args], { env: envOf(server) })

/** A webhook of which events of the type `bad` die at once, and one such event. */
async function withDeadLetter(stream: string): Promise<{ id: string; offset: number }> {
  receiver.answer(({ body }) => (body.includes('"bad"') ? { status: 400, body: 'no\u001b[2J' } : {}))
  const { id } = await client.webhooks.create({ stream, url: receiver.url, from: 'start', maxAttempts: 1 })
  const { offset } = await client.stream(stream).publish({ type: 'bad', key: 'k', data: 1 })
  await until(async () => (await client.webhooks.get(id)).dead === 1)
  return { id, offset }
}

async function until(met: () => Promise<boolean>): Promise<void> {
  const end = Date.now() + 20_000
  while (!(await met())) {
    if (Date.now() > end) throw new Error('not within 20 s')
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}

describe('millrace webhooks', () => {
  it('pauses and resumes, and says where', async () => {
    const { id, offset } = await client.webhooks.create({ stream: 'paused', url: receiver.url })
    expect(await webhooks('pause', id)).toEqual({
      code: 0,
      out: `✓ ${id} is paused, at offset ${offset}\n`,
      err: '',
    })
    expect((await webhooks('resume', id)).out).toBe(
      `✓ ${id} continues at offset ${offset}, with 0 events waiting\n`,
    )
  })

  it('counts the events that wait for a retry when it resumes, and names the one that holds up another', async () => {
    receiver.answer({ status: 500 })
    const input = { stream: 'behind', url: receiver.url, scheduleMs: [0, 3_600_000] }
    const { id } = await client.webhooks.create(input)
    await client.stream('behind').publishMany([1, 2].map((data) => ({ type: 'a', key: 'k', data })))
    await until(async () => (await client.webhooks.get(id)).blocked === 1)
    expect((await webhooks('resume', id)).out).toContain('with 2 events waiting')
    const [first, second] = (await client.stream('behind').read()).events.map(({ offset }) => offset)
    expect((await webhooks('retry', id, String(second))).err).toContain(
      `has to wait for the one at offset ${first}: retry that one`,
    )
    for (const offset of [second, first])
      expect((await webhooks('give-up', id, String(offset))).out).toBe(
        `✓ offset ${offset} is a dead letter\n`,
      )
    expect(await client.webhooks.get(id)).toMatchObject({ retrying: 0, blocked: 0, dead: 2 })
    receiver.answer({})
  })

  it('sends a test event, and fails when the answer is no success', async () => {
    const { id } = await client.webhooks.create({ stream: 'tested', url: receiver.url })
    receiver.answerNext(
      { body: 'thanks' },
      { status: 500, body: 'a\nb\u0007', headers: { connection: 'close' } },
    )
    expect(await webhooks('test', id)).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^✓ delivered: answered 200, in \d+ ms\nthanks\n$/),
    })
    expect(await webhooks('test', id)).toMatchObject({
      code: 1,
      out: expect.stringMatching(/^✗ not delivered: answered 500, in \d+ ms\na\nb\n$/),
    })
    receiver.answerNext({ reset: true })
    const { code, out } = await webhooks('test', id, '--json')
    expect([code, JSON.parse(out)]).toEqual([
      1,
      { delivered: false, error: expect.stringMatching(/^reset: /), durationMs: expect.any(Number) },
    ])
  })

  it('rotates the secret, which it prints this once', async () => {
    const { id } = await client.webhooks.create({ stream: 'rotated', url: receiver.url, signature: 'v1a' })
    const { code, out } = await webhooks('rotate-secret', id, '--overlap-hours', '168')
    expect(code).toBe(0)
    expect(out).toMatch(
      /^✓ wh_\w+ has a new secret; the old one also signs until 2\S+Z\n {2}secret {6}whsk_\S+ \(shown only once\)\n {2}public key {2}whpk_\S+\n$/,
    )
    const until = Date.parse(/until (\S+)/.exec(out)![1]!)
    expect(Math.round((until - Date.now()) / 3_600_000)).toBe(168)
    expect(await webhooks('rotate-secret', id, '--overlap-hours', '169')).toMatchObject({ code: 2 })
    expect((await webhooks('rotate-secret', id, '--overlap-hours', '0')).out).toContain(
      'the old one no longer signs\n',
    )
  })

  it('lists what became of events and what was tried, safe for a terminal', async () => {
    const { id, offset } = await withDeadLetter('listed')
    const listed = await webhooks('deliveries', id, '--state', 'dead')
    const [head, row, ...others] = listed.out.trim().split('\n')
    expect(head).toMatch(/^offset +published +state +type +key +receipt +attempts +due +last error$/)
    expect([row, others]).toEqual([
      expect.stringMatching(new RegExp(`^${offset} +\\S+Z +dead +bad +k +– +1 +– +answered 400$`)),
      [],
    ])
    expect((await webhooks('deliveries', id, '--state', 'waiting')).err).toBe('There are no such events.\n')
    expect((await webhooks('history', id)).out).toMatch(/webhook\.created .* key +root/)
    const traced = await webhooks('trace', 'listed', String(offset))
    expect(traced.out).toMatch(new RegExp(`\n${id} +dead +${receiver.url}/ +– +1 +– +answered 400\n$`))
    const attempts = await webhooks('attempts', id, '--offset', String(offset))
    expect(attempts.out).toMatch(
      new RegExp(`\n\\S+Z +${offset} +1 +dead +400 +\\d+ +forwarder:\\S+ +answered 400\n$`),
    )
    expect((await webhooks('attempts', id, '--outcome', 'delivered')).err).toBe('No attempts are logged.\n')
    const json = JSON.parse((await webhooks('attempts', id, '--json')).out) as object
    expect(json).toMatchObject({ offset, outcome: 'dead', status: 400 })
    expect(listed.out + attempts.out).not.toContain('\u001b[2J')
  })

  it('shows when an event has arrived, and the URL that got it', async () => {
    receiver.answer({ status: 202 })
    const [first, second] = [`${receiver.url}/first`, `${receiver.url}/second`]
    const { id } = await client.webhooks.create({ stream: 'received', url: first })
    const { offset } = await client.stream('received').publish({ type: 'paid', data: 1 })
    const times = async () => (await client.webhooks.delivery(id, offset)).receipts.map(({ at }) => at)
    const trace = async () => (await webhooks('trace', 'received', String(offset))).out
    await expect.poll(times).toHaveLength(1)
    await client.webhooks.update(id, { url: second })
    expect(await trace()).toContain(`${first}  ${(await times())[0]} (202)`)
    await client.webhooks.retry(id, offset)
    await expect.poll(times).toHaveLength(2)
    const [at, again] = await times()
    expect(await trace()).toContain(`${second}  ${at} (202 from ${first}), ${again} (202)`)
    expect((await webhooks('deliveries', id)).out).toContain(`${at} (202) and 1 more`)
    receiver.answer({})
  })

  it('W1: says that an attempt came after a takeover', async () => {
    const { id, offset } = await withDeadLetter('taken')
    const takeovers = JSON.stringify([{ at: new Date(0), offsets: `{[${offset},${offset}]}` }])
    await server.db.drizzle.execute(
      sql`update millrace.webhooks set takeovers = ${takeovers}::text::jsonb where id = ${id}`,
    )
    expect((await webhooks('attempts', id)).out).toMatch(/ 1 \(after takeover\) +dead /)
  })

  it('prints the request of an attempt if it is kept, safe for a terminal', async () => {
    const { id, offset } = await withDeadLetter('printed')
    expect((await webhooks('attempts', id, '--requests')).out).toMatch(/\n\(no request is kept\)\n$/)
    const request = JSON.stringify({
      headers: { 'x-secret': '***' },
      body: 'a=1\n\u001b[2J',
      cutAtBytes: 16_384,
    })
    await server.db.drizzle.execute(
      sql`insert into millrace.sent_requests values (${id}, false, now() - interval '1 day', ${offset}, 1, null, ${request})`,
    )
    expect((await webhooks('attempts', id, '--requests')).out).toContain(
      '\nx-secret: ***\n\na=1\n\\u001b[2J\n(only the first 16384 bytes are kept)\n',
    )
  })

  it('lists no more than it is asked for, over as many pages as that takes, and says that there are more', async () => {
    receiver.answer({ status: 400 })
    const { id } = await client.webhooks.create({
      stream: 'many',
      url: receiver.url,
      from: 'start',
      maxAttempts: 1,
    })
    await client.stream('many').publishMany(Array.from({ length: 130 }, () => ({ type: 'bad', data: 1 })))
    await until(async () => (await client.webhooks.get(id)).dead === 130)
    const all = await webhooks('deliveries', id, '--limit', '200', '--json')
    expect([all.out.trim().split('\n').length, all.err]).toEqual([130, ''])
    const some = await webhooks('deliveries', id, '--limit', '101', '--json')
    expect(some.out.trim().split('\n')).toHaveLength(101)
    expect(some.err).toContain('There are more')
  })

  it('retries, redrives and moves', async () => {
    const { id, offset } = await withDeadLetter('revived')
    receiver.answer({})
    const since = '2999-01-01T00:00:00Z'
    expect((await webhooks('redrive', id, '--since', since)).out).toBe(
      '✓ 0 dead letters will be sent again\n',
    )
    expect((await webhooks('retry', id, String(offset))).out).toBe(`✓ offset ${offset} will be sent again\n`)
    await until(() => client.webhooks.get(id).then(({ dead, retrying }) => dead + retrying === 0))
    expect((await webhooks('redrive', id)).out).toBe('✓ 0 dead letters will be sent again\n')
    const sentBefore = receiver.requests.length
    expect((await webhooks('seek', id, 'start')).out).toBe(`✓ ${id} continues after offset 0\n`)
    await receiver.waitFor(sentBefore + 1, 20_000)
    expect((await webhooks('seek', id, since)).out).toMatch(
      new RegExp(`^✓ ${id} continues after offset \\d+\n$`),
    )
    expect((await webhooks('seek', id, String(offset))).code).toBe(0)
  })

  it('counts a resend first, and stops it', async () => {
    await client.stream('resent').publish({ type: 'a', data: 1 })
    const { id } = await client.webhooks.create({
      stream: 'resent',
      url: receiver.url,
      paused: true,
      rateLimit: 1,
    })
    expect((await webhooks('seek', id, 'start', '--dry-run')).out).toBe(
      `✓ ${id} would get 1 event again, and new events would wait. That takes about 1 s.\n`,
    )
    expect((await webhooks('stop-resend', id)).out).toContain('has no resend to stop')
    await webhooks('seek', id, 'start')
    expect((await webhooks('stop-resend', id)).out).toContain(`stopped the resend of ${id}`)
    expect(await client.webhooks.get(id)).toMatchObject({ resend: null, unread: 0 })
  })

  it('says how many retries a seek leaves, and skips them', async () => {
    receiver.answer({ status: 500 })
    const { id } = await client.webhooks.create({
      stream: 'outage',
      url: receiver.url,
      scheduleMs: [0, 3_600_000],
    })
    const { offset } = await client.stream('outage').publish({ type: 'a', data: 1 })
    await until(async () => (await client.webhooks.get(id)).retrying === 1)
    receiver.answer({})
    const moved = `✓ ${id} continues after offset ${offset}`
    expect((await webhooks('seek', id, '2999-01-01T00:00:00Z')).out).toBe(
      `${moved}\n! 1 earlier event will still be retried: add --skip-retries to prevent that\n`,
    )
    expect((await webhooks('seek', id, 'now', '--skip-retries')).out).toBe(
      `${moved}, and has 1 dead letter\n`,
    )
  })

  it('says what keeps a webhook from sending, and how to end it', async () => {
    const { id } = await client.webhooks.create({ stream: 'held', url: receiver.url, tenant: 'Acme Inc.' })
    const { offset } = await client.stream('held').publish({ type: 'a', tenant: 'Acme Inc.', data: 1 })
    await until(async () => (await client.webhooks.get(id)).offset === offset)
    const paused = `! nothing is sent while the webhook is paused: run \`millrace webhooks resume ${id}\`\n`
    const suspended =
      "! nothing is sent while the tenant Acme Inc. is suspended: run `millrace tenants resume 'Acme Inc.'`\n"
    await client.webhooks.pause(id)
    expect((await webhooks('retry', id, String(offset))).out).toBe(
      `✓ offset ${offset} will be sent again\n${paused}`,
    )
    expect((await webhooks('deliveries', id)).err).toBe(paused)
    await client.tenants.suspend('Acme Inc.')
    expect((await webhooks('redrive', id)).out).toBe(
      `✓ 0 dead letters will be sent again\n${paused}${suspended}`,
    )
    expect((await webhooks('resume', id)).out).toMatch(/^✓ .* with 1 event waiting\n! /)
    expect((await webhooks('seek', id, 'start')).out).toBe(`✓ ${id} continues after offset 0\n${suspended}`)
    expect((await webhooks('create', 'held', receiver.url, '--tenant', 'Acme Inc.')).out).toContain(
      `(shown only once)\n${suspended}`,
    )
  })

  it('refuses what makes no sense, by name', async () => {
    const { id } = await client.webhooks.create({ stream: 'refused', url: receiver.url })
    expect(await webhooks('seek', id, 'yesterday')).toMatchObject({
      code: 2,
      err: expect.stringContaining('It must be start, now, an offset or a time such as'),
    })
    expect(await webhooks('retry', id, '5')).toMatchObject({
      code: 1,
      err: expect.stringContaining('NOT_FOUND'),
    })
    expect(await webhooks('seek', id, '9007199254740991')).toMatchObject({
      code: 1,
      err: expect.stringContaining('OFFSET_AHEAD'),
    })
    for (const action of ['pause', 'resume', 'test', 'rotate-secret', 'redrive', 'deliveries', 'attempts'])
      expect(await webhooks(action, 'wh_none')).toMatchObject({
        code: 1,
        err: expect.stringContaining('NOT_FOUND'),
      })
  })
})

it("the history tells a customer's key named root from the operator's", async () => {
  const { id } = await client.webhooks.create({ stream: 'audited', tenant: 'acme', url: receiver.url })
  const { key } = await client.keys.create({
    name: 'root',
    tenant: 'acme',
    streams: ['audited'],
    scopes: ['read', 'manage'],
  })
  await createClient({ url: server.url, key }).webhooks.pause(id)
  expect((await webhooks('history', id)).out).toMatch(
    /paused +customer's key +root +– +–\n.*– +key +root +– +http/,
  )
  expect((await webhooks('history', id, '--limit', '1')).out).not.toMatch(/webhook\.created/)
})
