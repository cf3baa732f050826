import { afterEach, beforeEach, expect, it } from 'vitest'
import { createMillrace } from '../../../src/millrace.ts'
import { FormatLog } from '../../../src/webhooks/engine/save/format-log.ts'
import { removeOldAttempts } from '../../../src/webhooks/registry/attempt-retention.ts'
import { listAttempts } from '../../../src/webhooks/registry/log/list-attempts.ts'
import { appWith } from '../../app/support/apps.ts'
import { countStatements } from './support/counting-db.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeEach(async () => {
  world = await createWorld()
  world.receiver.answer(({ body }) => ({ status: 200, body: `got ${JSON.parse(String(body)).data}` }))
})
afterEach(() => world.close())

const store = () => createMillrace({ db: world.db })
const logOf = async (id: string) => (await listAttempts(world.db, id)).attempts
const answersOf = async (id: string) => (await logOf(id)).map(({ answer }) => answer)
const stored = async () =>
  (await world.sql('select answer::json from millrace.sent_requests')).map(({ answer }) => answer).toSorted()

/** Runs a forwarder until the log has this many attempts in all. */
async function deliver(attempts: number, db = world.db): Promise<void> {
  const delivery = world.start({ db })
  await world.until(
    'select from millrace.attempts union all select from millrace.delivery_receipts s, generate_series(1, s.count) where s.attempt is null',
    (rows) => rows.length === attempts,
  )
  await delivery.stop({ withinMs: 5_000 })
}

it('cuts, cleans and masks the answer to a success like that to a failure', async () => {
  const key = 'a-secret-of-the-customer'
  const bodies = ['', 'null', `"\\u0000\0\u001e\n😀 ${key}`, 'é'.repeat(20_000)]
  world.receiver.answer(({ path, body }) => ({
    status: Number(path.slice(1)),
    body: bodies[JSON.parse(String(body)).data],
  }))
  const input = { logAnswers: true, maxAttempts: 1, secretHeaders: { 'x-key': key } }
  const webhooks = await Promise.all(['/200', '/500'].map((path) => world.webhook({ ...input, path })))
  await world.publishFor(bodies.map(() => null))
  await deliver(8)
  for (const { id } of webhooks) {
    const log = (await logOf(id)).toSorted((a, b) => a.offset - b.offset)
    expect(log.map(({ answer }) => answer)).toEqual(['', 'null', '"\\u0000\n😀 ***', 'é'.repeat(8192)])
  }
  expect(await stored()).toHaveLength(4)
})

it('shows each delivery of the same event with its own answer, or with none', async () => {
  const { id } = await world.webhook()
  await world.publishFor([null])
  for (const [round, logAnswers] of [true, false, true].entries()) {
    world.receiver.answer({ status: 200, body: `round ${round}` })
    await store().webhooks.update(id, { logAnswers })
    await store().webhooks.seek(id, { offset: 0 })
    await deliver(round + 1)
  }
  expect(await answersOf(id)).toEqual(['round 2', null, 'round 0'])
})

it("keeps the answer beside a format's request, without the signing secret", async () => {
  const app = appWith({ DATABASE_URL: world.url, MILLRACE_ALLOW_INSECURE_TARGETS: '1' })
  app.stream('orders', { formats: { legacy: ({ secret }) => ({ body: JSON.stringify({ data: secret }) }) } })
  await app.start()
  world.onClose(() => app.close())
  const logging = await world.webhook({ format: 'legacy', logAnswers: true })
  const other = await world.webhook({ format: 'legacy' })
  await world.publishFor([null])
  const request = { body: '{"data":"***"}' }
  await expect.poll(() => logOf(logging.id)).toMatchObject([{ answer: 'got ***', request }])
  await expect.poll(() => logOf(other.id)).toMatchObject([{ answer: null, request }])
})

it('O3: erases answers with their event or tenant, also after a trim, and expires the others', async () => {
  const { id } = await world.webhook({ logAnswers: true })
  await world.webhook({ logAnswers: true, tenant: 'acme' })
  await world.publishFor(['acme', 'acme', 'globex'])
  await deliver(5)
  const { offset } = (await logOf(id)).find(({ answer }) => answer === 'got 0')!
  await world.sql('delete from millrace.events')
  await store().stream('orders').erase([offset])
  expect(await stored()).toEqual(['got 1', 'got 1', 'got 2'])
  await store().tenants.erase('acme')
  expect(await stored()).toEqual(['got 2'])
  await world.sql(`update millrace.sent_requests set at = at - interval '8 days'`)
  await removeOldAttempts(world.db)
  expect(await stored()).toEqual([])
})

// more than ten webhooks are described in another way
it.for([1, 11])('spends no byte on answers for %i webhooks without logAnswers', async (count) => {
  for (let n = 0; n < count; n++) await world.webhook({ tenant: 'acme' })
  await world.publishFor(['acme'])
  const { db, statements, answers } = countStatements(world.db)
  await deliver(count, db)
  expect(JSON.stringify(answers)).toContain('eventHeaders')
  expect(JSON.stringify([statements, answers])).not.toMatch(/log_?answers|keep_requests/i)
  for (const { entries } of await world.sql('select entries from millrace.delivery_receipts'))
    expect(entries).toMatch(/^\[\[\d+,200,\d+,\d+\]\]$/)
  expect(
    await world.sql(
      `select pg_relation_size('millrace.sent_requests') + pg_relation_size('millrace.attempts') as bytes`,
    ),
  ).toEqual([{ bytes: '0' }])
})

it('keeps the newest 3 MB of answers for a flush, whatever their characters', () => {
  const log = new FormatLog(false)
  for (let offset = 0; offset < 200; offset++)
    log.attempted({ offset } as never, 1, true, undefined, '"語'.repeat(4096))
  log.take()
  log.giveBack()
  const kept = log.take()!.requests.filter(({ answer }) => answer !== undefined)
  expect(kept.at(-1)!.offset).toBe(199)
  expect(Buffer.byteLength(JSON.stringify(kept.map(({ answer }) => answer))) / 1e6).toBeCloseTo(3, 1)
})
