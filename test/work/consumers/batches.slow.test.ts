// A consumer keeps moving or says why not, and knows what it has applied before.
import { sql } from 'drizzle-orm'
import { expect, it, onTestFinished, vi } from 'vitest'
import { runChecks, tableChecks } from '../../../src/admin/findings/checks.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { silentLog, systemClock } from '../../../src/base/ports/system-ports.ts'
import { uniqueName, useLendingShop, ways } from '../steps/support/app-hosts.ts'
import { poolFor } from '../steps/support/clients.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { openLedger, upTo } from './support/ledger.ts'
import { useSkippedTime } from './support/skip-time.ts'

const shop = useLendingShop()
const patiently = { maxAttempts: 1, backoff: { baseMs: 3_600_000 } }
const never = new Promise(() => {})

async function open(options = {}) {
  const warn = vi.fn<(facts: object, message: string) => void>()
  const ledger = await openLedger(shop, { app: { log: { ...silentLog, warn } }, ...options })
  const warnings = (words: string) => warn.mock.calls.filter(([, message]) => message.includes(words))
  return { ...ledger, warnings, failure: async () => (await ledger.info()).managed!.failure }
}

describeInTurns(Object.entries(ways), 'in %s', ([, work], it) => {
  it('C3: `timeoutMs` finds the event that hangs, and holds back no reader of what the batch has published', async () => {
    const ledger = await open({
      ...{ ...patiently, timeoutMs: 2_000 },
      async before(amounts: number[], { tx }) {
        if (!amounts.includes(2)) return
        await notices.publish({ type: 'sent', data: 'rolled back' }, { tx })
        await never
      },
    })
    const notices = ledger.app.stream(uniqueName())
    const offsets = await ledger.pay(1, 2)
    await work(ledger.app)
    await expect
      .poll(ledger.failure)
      .toMatchObject({ offset: offsets[1], error: expect.stringContaining('longer than 2000 ms') })
    await notices.publish({ type: 'sent', data: 'later' })
    await expect.poll(async () => (await notices.read()).events.map(({ data }) => data)).toEqual(['later'])
    expect(await ledger.rows()).toEqual([1])
  })

  it.each([
    ['a full disk', `do $$ begin raise disk_full; end $$`, false],
    ['a full disk whose error is swallowed', `do $$ begin raise disk_full; end $$`, true],
    ['a lost connection', 'select pg_terminate_backend(pg_backend_pid())', false],
    ['a deadlock', `do $$ begin raise deadlock_detected; end $$`, false],
  ])('C3: blames no event for %s', async (_title, statement, isSwallowed) => {
    const before = (_amounts: unknown, { tx }) =>
      tx.execute(sql.raw(statement)).catch((error) => isSwallowed || Promise.reject(error))
    const { app, stream, pay, failure } = await open({ ...patiently, before })
    await pay(1, 2)
    await work(app)
    await expect.poll(failure).toMatchObject({ offset: null, isBlocked: true })
    expect(JSON.stringify((await stream.info())!.readerProblems)).not.toContain('consumers skip')
  })

  it('C4: tells a replay from new events', async () => {
    const seen: unknown[] = []
    const ledger = await open({
      batchSize: 2,
      sendsInReplay: true,
      async before(amounts: number[], { tx, isReplay }) {
        seen.push([amounts, isReplay])
        await notices.publish({ type: 'sent', data: 1 }, { tx })
      },
    })
    const { app, name, stream, consumer, pay } = ledger
    const notices = app.stream(uniqueName())
    const offsets = await pay(1, 2, 3)
    await work(app)
    await consumer.reached(offsets[2]!)
    const queue = app.store.queue(`${name}.consumer`)
    await queue.configure({ paused: true })
    await expect.poll(async () => (await queue.stats()).leased).toBe(0)
    await pay(4)
    const through = await consumer.rebuild()
    await queue.configure({ paused: false })
    await consumer.reached(through)
    expect(seen.splice(0).join(' ')).toBe('1,2,false 3,false 1,2,true 3,true 4,false')
    expect((await notices.read()).events).toHaveLength(5)

    // as an earlier release has left it
    await shop.query('update millrace.offsets set applied_through = null where consumer = $1', [name])
    await stream.consumer(name).seek(offsets[2]!)
    await expect.poll(() => seen.at(-1)).toEqual([[4], true])
  })
})

it('names a batch that has been open for minutes, and forgets that when it commits', async () => {
  const skip = useSkippedTime()
  let release = (): void => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const { app, name, stream, consumer, batches, pay, failure, warnings } = await open({
    before: () => released,
  })
  const [offset] = await pay(1)
  const leased = `select from millrace.messages m join millrace.queues q on q.id = m.queue_id
    where q.name = $1 and m.due_at > now() + interval '29 seconds'`
  await app.start()
  await expect.poll(() => batches.length).toBe(1)
  for (let seconds = 0; seconds < 125; seconds += 5) {
    await skip(5_000)
    // an answer to a renewal may still be on its way
    await shop.query(leased, [`${name}.consumer`])
  }
  await expect
    .poll(failure)
    .toMatchObject({ offset: null, error: expect.stringContaining('open for'), isBlocked: false })
  expect(warnings('`timeoutMs`')).toHaveLength(1)
  expect((await stream.info())!.readerProblems).toMatchObject([{ name, problem: 'stalled' }])
  const alerts = (await app.alerts.read({ limit: 1000 })).events.filter(({ key }) => key?.startsWith(name))
  expect(alerts).toMatchObject([{ type: 'reader.behind', data: { problem: 'stalled' } }])
  release()
  await consumer.reached(offset!)
  await expect.poll(failure).toBeNull()
})

it('fits its batches into short drains, and knows its pace in the next one', async () => {
  const skip = useSkippedTime()
  const before = (amounts: number[], { signal }) => skip(25 * amounts.length, signal)
  const { app, name, batches, pay, rows } = await open({ before })
  await pay(...upTo(1000))
  await pay(...upTo(1000))
  const stored = 'select memory from millrace.job_triggers where consumer = $1'
  await runtimeOf(app).drainAll(25_000)
  expect((await shop.query(stored, [name]))[0]!.memory).toHaveProperty('timing.eventMs')
  await shop.query(
    `update millrace.job_triggers set memory = jsonb_set(memory, '{timing,size}', '7') where consumer = $1`,
    [name],
  )
  const count = batches.length
  for (let drains = 1; drains < 7 && (await rows()).length < 2000; drains++)
    await runtimeOf(app).drainAll(25_000)
  expect(batches[0]).toHaveLength(100)
  expect(batches[count]!.length).toBeLessThanOrEqual(7)
  expect(await rows()).toHaveLength(2000)
  // a busy machine may cut off the small batch at the end of a drain
  expect(batches.flat().length).toBeLessThan(2200)
})

it('names the right that Millrace lacks to end a transaction, in the log and in `doctor`', async () => {
  const [own, other] = [uniqueName(), uniqueName()]
  for (const role of [own, other])
    await shop.query(`create role ${role} login password 'secret';
      grant usage on schema millrace to ${role}; grant all on all tables in schema millrace to ${role};
      grant all on all sequences in schema millrace to ${role}; grant all on all functions in schema millrace to ${role}`)
  onTestFinished(async () => {
    await shop.query('select pg_terminate_backend(pid) from pg_stat_activity where usename = any ($1)', [
      [own, other],
    ])
    await shop.query(`drop owned by ${own}, ${other}; drop role ${own}, ${other}`)
  })
  const urlAs = (username: string) =>
    Object.assign(new URL(shop.url()), { username, password: 'secret' }).href
  const warn = vi.fn<(facts: object, message: string) => void>()
  const app = shop.create({ log: { ...silentLog, warn } }, { DATABASE_URL: urlAs(own) })
  const stream = app.stream(own)
  const db = poolFor(urlAs(other), 1).on('error', () => {})
  app.consumer(own, { on: stream.on(), db, timeoutMs: 3_000, ...patiently }, ({ tx }) =>
    tx.query('select pg_sleep(600)'),
  )
  await stream.publish({ type: 'a', data: 1 })
  await app.start()
  const advice = `grant "${other}" to "${own}"`
  await expect.poll(() => warn.mock.calls.map(([, message]) => message).join()).toContain(advice)
  const diagnose = async () => {
    const found: unknown[] = []
    const subject = { db: app.store.db, clock: systemClock, sealer: undefined, isDeployed: false }
    const checks = tableChecks.filter(([topic]) => topic === 'transactions')
    await runChecks(checks, subject, (findings) => found.push(...findings.map(({ text }) => text)))
    return found.join()
  }
  expect(await diagnose()).toContain(advice)
  await shop.query(advice)
  expect(await diagnose()).not.toContain('may not end')
  await shop.query('select pg_cancel_backend(pid) from pg_stat_activity where usename = $1', [other])
})
