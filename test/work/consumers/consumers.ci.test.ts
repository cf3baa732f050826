// `app.consumer`, started and in drains.
import { sql } from 'drizzle-orm'
import { expect, it } from 'vitest'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { openTransaction } from '../jobs/support/open-transaction.ts'
import { useLendingShop, ways } from '../steps/support/app-hosts.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { openLedger, upTo } from './support/ledger.ts'

const shop = useLendingShop()
const log = { debug() {}, info() {}, warn() {}, error() {} }
const open = (options = {}) => openLedger(shop, { app: { log }, ...options })
const quickly = { maxAttempts: 3, backoff: { baseMs: 1, maxMs: 20 } }
const patiently = { maxAttempts: 1, backoff: { baseMs: 3_600_000 } }

function failAt(amount: number) {
  return (amounts: number[]) => {
    if (amounts.includes(amount)) throw new Error(`cannot book ${amount}`)
  }
}

describeInTurns(Object.entries(ways), 'in %s', ([, work], it) => {
  it.inEveryWay(
    'C1: applies each event once and in order, from the first, with two copies of the app',
    async () => {
      const one = await open({ batchSize: 7 })
      const other = await open({ name: one.name, batchSize: 7 })
      await one.pay(...upTo(50))
      await work(one.app)
      await ways.drains!(other.app)
      for (const amount of upTo(80).slice(50)) await one.pay(amount)
      const { offset } = await one.stream.publish({ type: 'noted', data: 'not for it' })
      await one.consumer.reached(offset)
      expect(await one.rows()).toEqual(upTo(80))
      expect(Math.max(...[...one.batches, ...other.batches].map(({ length }) => length))).toBe(7)
      expect(await one.consumer.offset()).toBe(offset)
      expect(await one.info()).toMatchObject({
        unread: 0,
        lagMs: 0,
        managed: { failure: null, rebuilt: null },
      })
    },
  )

  it('C1, C5: waits for an open transaction, also if that rolls back', async () => {
    const { app, stream, consumer, pay, rows } = await open()
    await work(app)
    await consumer.reached((await pay(1))[0]!)
    const tx = await openTransaction(shop.url())
    await stream.publish({ type: 'paid', data: 2 }, { tx })
    const [last] = await pay(3)
    await expect(consumer.reached(last!, { signal: AbortSignal.timeout(150) })).rejects.toMatchObject({
      code: 'ABORTED',
    })
    await tx.query('rollback')
    await consumer.reached(last!)
    expect(await rows()).toEqual([1, 3])
  })

  it('C3: applies all that comes before a failing event, names it once, and skips exactly that one', async () => {
    const { app, name, stream, consumer, pay, rows, info } = await open({ ...quickly, before: failAt(23) })
    const offsets = await pay(...upTo(40))
    await work(app)
    const details = { consumer: name, offset: offsets[22] }
    await expect(consumer.reached(offsets[39]!)).rejects.toMatchObject({ code: 'CONFLICT', details })
    expect(await rows()).toEqual(upTo(22))
    const { managed, unread, offset: from } = await info()
    expect({ unread, ...managed!.failure }).toMatchObject({
      unread: 18,
      offset: offsets[22],
      error: 'cannot book 23',
      isBlocked: true,
    })
    expect((await stream.info())!.readerProblems).toMatchObject([
      {
        name,
        problem: 'stalled',
        advice: expect.stringContaining(`consumers skip ${name} ${name} ${offsets[22]}`),
      },
    ])
    await stream.consumer(name).save(offsets[22]!, { from })
    await consumer.reached(offsets[39]!)
    expect(await rows()).toEqual(upTo(40).filter((amount) => amount !== 23))
    expect((await stream.info())!.readerProblems).toEqual([])
    const alerts = (await app.alerts.read({ limit: 1000 })).events.filter(({ key }) => key?.startsWith(name))
    expect(alerts).toMatchObject([
      { type: 'reader.behind', data: { reader: name, problem: 'stalled', failedOffset: offsets[22] } },
    ])
  })

  it('C3: goes on by itself when the event no longer fails', async () => {
    let isFixed = false
    const before = (amounts: number[]) => isFixed || failAt(2)(amounts)
    const { app, pay, info, expectRows } = await open({ ...quickly, before })
    await pay(1, 2, 3)
    await work(app)
    await expect.poll(async () => (await info()).managed!.failure?.isBlocked).toBe(true)
    isFixed = true
    await expectRows([1, 2, 3])
    await expect.poll(async () => (await info()).managed!.failure).toBeNull()
  })

  it('C3 O3: goes on at once when the tenant of the failing event is erased, and forgets the error', async () => {
    const { app, name, stream, pay, info, expectRows } = await open({ ...patiently, before: failAt(1) })
    await stream.publish({ type: 'paid', data: 1, tenant: name })
    await pay(2)
    await work(app)
    await expect.poll(async () => (await info()).managed!.failure?.isBlocked).toBe(true)
    await app.store.tenants.erase(name)
    expect((await info()).managed!.failure).toBeNull()
    await expectRows([2])
  })

  it('C3 C4 U3: goes on at once when the failing event is erased, misses nothing, and can be rebuilt', async () => {
    const { app, stream, consumer, pay, info, expectRows } = await open({ ...patiently, before: failAt(1) })
    const [failing] = await pay(1, 2)
    await work(app)
    await expect.poll(async () => (await info()).managed!.failure?.isBlocked).toBe(true)
    await stream.erase([failing!])
    expect(await info()).toMatchObject({ missed: 0, managed: { failure: null } })
    await expectRows([2])
    await consumer.reached(await consumer.rebuild())
    await expectRows([2])
  })

  it('C4: a rebuild starts again under a running worker, and ends the pause of a blocked one', async () => {
    let isFixed = false
    const before = (amounts: number[]) => isFixed || failAt(4)(amounts)
    const { app, name, consumer, pay, rows, info } = await open({ ...patiently, before })
    await pay(...upTo(5))
    await work(app)
    await expect.poll(async () => (await info()).managed!.failure?.isBlocked).toBe(true)
    await shop.query(`update public.${name} set amount = 0`)
    isFixed = true
    await consumer.reached(await consumer.rebuild())
    expect(await rows()).toEqual(upTo(5))
  })

  it('C4: the last of several rebuilds under traffic leaves every event once', async () => {
    const { app, consumer, pay, rows } = await open({ batchSize: 3 })
    await work(app)
    let last = 0
    for (const amount of upTo(30)) {
      last = (await pay(amount))[0]!
      if (amount % 7 === 0) await consumer.rebuild()
    }
    await consumer.reached(last)
    expect(await rows()).toEqual(upTo(30))
  })

  it('C1: takes a swallowed error of a statement for a failure', async () => {
    const before = (_: unknown, { tx }) => tx.execute(sql`select 1 / 0`).catch(() => {})
    const { app, consumer, pay, rows } = await open({ ...patiently, before })
    const [offset] = await pay(1)
    await work(app)
    await expect(consumer.reached(offset!)).rejects.toThrow('a statement of the transaction has failed')
    expect([await rows(), await consumer.offset()]).toEqual([[], 0])
  })

  it('reads again after a seek, without another event', async () => {
    const { app, name, stream, consumer, pay, expectRows } = await open()
    const offsets = await pay(1, 2)
    await work(app)
    await consumer.reached(offsets[1]!)
    await stream.consumer(name).seek(offsets[0]!)
    await expectRows([1, 2, 2])
  })
})

it('C3: blocks at an event that its schema rejects, and blames none if `reset` fails', async () => {
  const reset = () => Promise.reject(new Error('cannot empty'))
  const { app, name, consumer, pay, rows, info } = await open({ ...patiently, reset })
  await pay(1)
  const [{ bad }] = await shop.query(`select millrace.publish_event($1, 'paid', '"two"')::integer as bad`, [
    name,
  ])
  await app.start()
  await expect(consumer.reached(bad)).rejects.toMatchObject({ details: { offset: bad } })
  await expect(consumer.reached(await consumer.rebuild())).rejects.toThrow('is held up: cannot empty')
  expect(await rows()).toEqual([1])
  expect(await info()).toMatchObject({
    offset: 0,
    unread: 2,
    managed: { rebuilt: 0, failure: { offset: null } },
  })
})

it('C3: names the event at which its workers keep crashing', async () => {
  let hang = (): void => {}
  const before = (amounts: number[], { signal }) =>
    amounts.includes(3) && new Promise((_, reject) => (signal.addEventListener('abort', reject), hang()))
  const { app, name, pay, rows, info } = await open({ maxAttempts: 2, before })
  const offsets = await pay(1, 2, 3, 4)
  const isOwn = `queue_id = (select id from millrace.queues where name = '${name}.consumer') and state = 'leased'`
  // what a crash leaves: an attempt that was counted, and no word of why
  while (!(await info())?.managed?.failure?.isBlocked) {
    await new Promise<void>((resolve) => ((hang = resolve), void app.start()))
    await shop.query(
      `update millrace.messages set state = 'ready', due_at = null, lease_token = null where ${isOwn}`,
    )
    await app.close({ graceMs: 0 })
  }
  expect((await info()).managed!.failure).toMatchObject({
    offset: offsets[2],
    error: expect.stringContaining('crashed'),
  })
  expect(await rows()).toEqual([1, 2])
})

it('C4: refuses a rebuild without `reset`, or without the start of the stream unless it is forced', async () => {
  await expect((await open({ reset: undefined })).consumer.rebuild()).rejects.toThrow('has no `reset`')
  const { app, stream, consumer, pay, rows } = await open()
  const offsets = await pay(1, 2, 3)
  await app.start()
  await consumer.reached(offsets[2]!)
  await stream.trim(offsets[0]!)
  await expect(consumer.rebuild()).rejects.toMatchObject({ code: 'CONFLICT', details: { field: 'force' } })
  expect(await rows()).toEqual([1, 2, 3])
  await consumer.reached(await consumer.rebuild({ force: true }))
  expect(await rows()).toEqual([2, 3])
})

it('C2: retention keeps what it has not read, also for a rebuild that no worker has begun', async () => {
  const { app, name, stream, consumer, pay } = await open()
  const expire = async () => {
    await shop.query(`select millrace.expire_events($1, 0, millrace.last_offset(), 1000)`, [name])
    return (await stream.read()).events.map(({ data }) => data)
  }
  const [first] = await pay(1)
  await stream.configure({ count: 0 })
  expect(await expire()).toEqual([1])
  await stream.configure({ count: null })
  await app.start()
  await consumer.reached(first!)
  await app.close()
  await consumer.rebuild()
  await stream.publish({ type: 'noted', data: 'not for it' })
  await pay(2)
  await stream.configure({ count: 0 })
  expect(await expire()).toEqual([1, 2])
})

it('O3: gets no event of a tenant whose erasure has begun, and those that it publishes later', async () => {
  const { app, name, stream, consumer, rows } = await open()
  const pay = (data: number, tenant: string) => stream.publish({ type: 'paid', data, tenant })
  await pay(1, name)
  await pay(2, 'other')
  // what an erasure leaves between two of its rounds
  await app.store.tenants.put(name, {})
  await shop.query(
    'update millrace.tenants set erasing_since = now(), erase_through = millrace.last_offset() where name = $1',
    [name],
  )
  await app.start()
  await consumer.reached((await pay(3, 'other')).offset)
  await app.store.tenants.erase(name)
  await consumer.reached((await pay(4, name)).offset)
  expect(await rows()).toEqual([2, 3, 4])
  await consumer.reached(await consumer.rebuild())
  expect(await rows()).toEqual([2, 3, 4])
})

it('C1: code that wants fewer events leaves them to the deployment that wants more', async () => {
  const old = await open()
  await old.app.start()
  await old.consumer.reached((await old.pay(1))[0]!)
  const next = await open({ name: old.name, types: ['paid', 'refunded'] })
  const [job] = await shop.query(`select id from millrace.queues where name = $1`, [`${old.name}.consumer`])
  const env = { DATABASE_URL: shop.url() }
  runtimeOf(next.app).setHost(() => ({ env, waitUntil() {}, running: undefined }))
  await (await runtimeOf(next.app).open().deployment.get()).sync(next.app.store.db)
  await shop.query(`select millrace.publish_event($1, 'refunded', '2')`, [old.name])
  const errors = `select last_error from millrace.messages where queue_id = $1 and last_error is not null`
  await expect
    .poll(() => shop.query(errors, [job!.id]))
    .toMatchObject([{ last_error: expect.stringContaining('left to a newer') }])
  await old.app.close()
  await shop.query(`update millrace.messages set due_at = now() where queue_id = $1 and state = 'delayed'`, [
    job!.id,
  ])
  await ways.drains!(next.app)
  await next.expectRows([1, 2])
})

it('continues where a loop of the same name has stopped, and can only be deleted when no app declares it', async () => {
  const loop = shop.create()
  const name = `n${crypto.randomUUID().slice(0, 8)}`
  const { offsets } = await loop.store
    .stream(name)
    .publishMany([1, 2].map((data) => ({ type: 'paid', data })))
  const position = loop.store.stream(name).consumer(name)
  await position.save(offsets[0]!)
  const { app, consumer, rows } = await open({ name })
  await app.start()
  await consumer.reached(offsets[1]!)
  expect(await rows()).toEqual([2])
  await expect(position.delete()).rejects.toMatchObject({ code: 'CONFLICT' })
  await app.close()
  const without = shop.create({ name })
  without.stream(name)
  await without.start()
  expect(await position.delete()).toBe(true)
})

it('only runs where `start({ jobs })` lists it, and is no job in any list', async () => {
  const { app, name, stream, consumer, pay, rows } = await open()
  const job = app.job(name, {}, () => 'done')
  await app.start({ jobs: [job] })
  const [offset] = await pay(1)
  await job.result((await job.send(null)).id)
  expect(await rows()).toEqual([])
  await app.start({ jobs: [consumer] })
  await consumer.reached(offset!)
  expect(await shop.query(`select job from millrace.job_runs where starts_with(job, $1)`, [name])).toEqual([
    { job: name },
  ])
  expect((await stream.info())!.jobs).toEqual([])
  expect(JSON.stringify(await shop.query('select millrace.measure_jobs()'))).not.toContain('.consumer')
})

it('calls `around` for each batch, with its error', async () => {
  const seen: unknown[] = []
  const around = (attempt, next) =>
    next().catch((error: Error) => {
      seen.push([attempt.job, attempt.isLast, error.message])
      throw error
    })
  const { app, name, consumer, pay } = await open({ ...patiently, before: failAt(1), app: { log, around } })
  const offsets = await pay(1, 2)
  await app.start()
  await expect(consumer.reached(offsets[1]!)).rejects.toThrow('cannot book 1')
  expect(seen).toEqual([false, true].map((isLast) => [`${name}.consumer`, isLast, 'cannot book 1']))
})

it('refuses bad declarations and calls', async () => {
  const { app, stream, consumer } = await open()
  const on = stream.on('paid')
  const bad = [
    {},
    { on: [on] },
    { on, db: {} },
    { on, reset: 1 },
    { on, batchSize: 1001 },
    { on, maxAttempts: 0 },
  ]
  for (const options of [...bad, { on, backoff: { base: 1 } }, { on, concurrency: 2 }, undefined])
    expect(() => app.consumer('bad', options as never, () => {})).toThrow(
      expect.objectContaining({ code: 'INVALID_INPUT' }),
    )
  await expect(consumer.reached(-1)).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  await expect(consumer.reached(2 ** 50)).rejects.toMatchObject({ code: 'OFFSET_AHEAD' })
  await expect(consumer.rebuild({ forced: true } as never)).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  await expect(app.store.transaction(() => consumer.reached(0))).rejects.toThrow('inside a transaction')
})
