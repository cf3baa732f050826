// A web process with earlier code calls by dedupe key while the worker restarts. Their declarations are the same.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import type { ChosenOptions } from '../../../src/work/jobs/choose.ts'
import { uniqueName, useShop, ways } from '../steps/support/app-hosts.ts'
import { stoppedClock } from '../../support/stopped-clock.ts'
import { openTransaction } from './support/open-transaction.ts'

const shop = useShop()
const begin = () => openTransaction(shop.url())
const hour = 3_600_000
const order = z.object({ id: z.string(), n: z.number() })
type Order = z.infer<typeof order>
type Choose = (data: Order) => ChosenOptions | false
type ChooseLater = (data: Order) => Promise<ChosenOptions | false>
type Limits = { rateLimit?: { starts: number; perMs: number } }

/** The `n` of a run's event. */
async function numberOf(run: { id: number } | undefined): Promise<unknown> {
  const rows = await shop.query<{ n: number }>(
    `select e.data -> 'n' as n from millrace.run_events r join millrace.events e using (stream_id, "offset") where r.run_id = $1`,
    [run?.id],
  )
  return rows[0]?.n
}

/** The versions of one app. */
function versions(limits: Limits = {}) {
  const name = uniqueName()
  const handled: number[] = []
  return function open(
    choose: Choose | ChooseLater | undefined,
    cancelKey = ({ id }: Order) => id,
    waits = false,
  ) {
    const app = shop.create({ name })
    const orders = app.stream(name, { events: { paid: order, refunded: order } })
    const chosen = {
      runOptions: ({ data }: { data: Order }) => choose!(data),
      cancelOn: orders.on('refunded'),
      cancelKey: ({ data }: { data: Order }) => cancelKey(data),
    }
    const job = app.job(
      name,
      { on: orders.on('paid'), input: order, ...limits, ...(choose && chosen) },
      async ({ data, step }) => {
        await step.run('note', () => void handled.push(data.n))
        return waits ? (await step.waitFor('approval')).value : data.n
      },
    )
    async function publish(id: string, n = 0, type: 'paid' | 'refunded' = 'paid') {
      await orders.publish({ type, data: { id, n } })
      return { dedupeKey: id }
    }
    /** The runs as `n state`, in order, once there is no early one. */
    async function settled(): Promise<string[]> {
      const waiting = `select from millrace.job_triggers t join millrace.queues q on q.id = t.queue_id
        where q.name = $1 and exists (select from millrace.events e where e.stream_id = t.stream_id and e."offset" > t."offset")`
      await expect.poll(() => shop.query(waiting, [name])).toEqual([])
      const { runs } = await job.list()
      return (await Promise.all(runs.map(async (run) => `${await numberOf(run)} ${run.state}`))).toSorted()
    }
    return { app, job, handled, publish, settled }
  }
}

const byId: Choose = ({ id }) => ({ dedupeKey: id })
const inOrder = ({ n }: Order): ChosenOptions => ({ dedupeKey: `${n}`, key: 'one' })
const later =
  (options: ChosenOptions): Choose =>
  ({ id }) => ({ dedupeKey: id, key: id, delayMs: hour, ...options })

/** Ends once a worker pauses between its tries for a lock. Postgres watches, because this process could be too late. */
const untilRetry = `set local statement_timeout = '60s';
  do $$ begin
    while not exists (select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep') loop
      perform pg_sleep(0.002), pg_stat_clear_snapshot();
    end loop;
  end $$`
/** Ends once another session waits for this one. */
const untilBlocking = `set local statement_timeout = '60s';
  do $$ begin
    while not exists (select from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid))) loop
      perform pg_sleep(0.002);
    end loop;
  end $$`
const lockRun = 'millrace.mark_awaited(array[id])'
const lockKey = 'pg_advisory_xact_lock(millrace.key_lock(queue_id, key))'

describe.each(Object.entries(ways))('with the newer code in %s', (_, start) => {
  it('J5: a read skips no event', async () => {
    const open = versions()
    const web = open((data) => data.n === 40 && byId(data))
    for (let n = 0; n <= 40; n++) await web.publish(`o${n}`, n)
    expect(await web.job.get({ dedupeKey: 'o0' })).toBeUndefined()
    expect(await web.job.get({ dedupeKey: 'o40' })).toMatchObject({ state: 'queued' })
    const worker = open(byId)
    expect(await worker.job.get({ dedupeKey: 'o1' })).toBeDefined()
    await start(worker.app)
    await expect.poll(() => new Set(web.handled).size).toBe(41)
    expect(web.handled).toHaveLength(41)
  })

  it('J5, R26: a run keeps its id and its signal, and gets the newer options', async () => {
    const open = versions()
    const web = open(later({ key: 'old' }))
    const run = await web.publish('a')
    const { id } = (await web.job.get(run))!
    expect(await web.job.signal(run, 'approval', 'yes')).toBe(true)
    const worker = open((data) => ({ dedupeKey: `new ${data.id}`, key: 'new' }), undefined, true)
    await start(worker.app)
    expect(await worker.job.result(id)).toBe('yes')
    expect(await worker.job.get({ dedupeKey: 'new a' })).toMatchObject({ id })
    expect(await worker.job.get(run)).toBeUndefined()
  })

  it.each([
    ['delay', 'the run', { delayMs: hour }, lockRun],
    ['key', 'the run', { key: 'old' }, lockRun],
    ['key', 'that key', { key: 'old' }, lockKey],
  ])(
    'R26: a run loses its earlier %s although %s is locked for a moment',
    async (_lost, _locked, old, lock) => {
      const open = versions()
      const web = open(({ id }) => ({ dedupeKey: id, ...old }))
      await web.job.send({ id: 'ahead', n: 0 }, { key: 'old', dedupeKey: null, delayMs: hour })
      const { id } = (await web.job.get(await web.publish('a', 1)))!
      const tx = await begin()
      await tx.query(`select ${lock} from millrace.messages where id = $1`, [id])
      await Promise.all([tx.query(`${untilRetry}; commit`), start(open(byId).app)])
      await expect.poll(() => web.handled).toEqual([1])
    },
  )

  it('J3, R26: with the same code, each event runs once, in order', async () => {
    const open = versions()
    const choose: Choose = ({ id, n }) => n % 5 > 0 && { dedupeKey: id, key: 'one' }
    const web = open(choose)
    for (let n = 0; n < 20; n++) {
      if (n === 10) await start(open(choose).app)
      expect((await web.job.get(await web.publish(`o${n}`, n))) !== undefined).toBe(n % 5 > 0)
    }
    await expect.poll(() => web.handled).toEqual([...Array(20).keys()].filter((n) => n % 5 > 0))
  })

  it.each<[string, Choose, Choose | undefined]>([
    ['skips', (data) => data.n % 2 === 0 && inOrder(data), inOrder],
    ['takes for duplicates', (data) => ({ ...inOrder(data), dedupeKey: `${data.n >> 1}` }), inOrder],
    ['debounces', (data) => ({ ...inOrder(data), dedupeKey: '2', dedupeMode: 'debounce' }), inOrder],
    ['skips, without a later `runOptions`', (data) => data.n % 2 === 0 && inOrder(data), undefined],
  ])('J3, R26: events that the earlier code %s keep their place', async (_, old, live) => {
    const open = versions()
    const web = open(old)
    const orders = web.app.store.stream(web.job.name)
    for (const n of [1, 2, 3, 4, 5]) {
      await orders.publish({ type: 'paid', key: 'one', data: { id: 'a', n } })
      if (n % 2 === 0) await web.job.get({ dedupeKey: '2' })
    }
    await start(open(live).app)
    await expect.poll(() => web.handled).toEqual([1, 2, 3, 4, 5])
    await expect
      .poll(() =>
        shop.query(
          'select from millrace.job_triggers where queue_id = millrace.ensure_queue($1) and reserved_ids is not null',
          [web.job.name],
        ),
      )
      .toEqual([])
  })
})

const debounce = later({ dedupeMode: 'debounce' })
const untilDone = later({ dedupeMode: 'untilDone' })
const onlyFirst: Choose = (data) => data.n === 1 && debounce(data)
const apart: Choose = (data) => ({ ...untilDone(data), dedupeKey: `${data.n}` })

// A number is a paid event, after which `get` finds the run of the number in brackets. `|` lets a worker catch up.
it.each<[string, Choose, Choose, string, string[]]>([
  ['skips an event', byId, () => false, '1(1)', ['1 cancelled']],
  ['sees no duplicate', untilDone, apart, '1(1) 2(1)', ['1 queued', '2 queued']],
  ['replaces no run', debounce, onlyFirst, '1 | 2(2)', ['1 queued', '2 cancelled']],
  ['replaces no early run', debounce, onlyFirst, '1(1) 2(2)', ['1 cancelled', '1 queued', '2 cancelled']],
  ['debounces too', debounce, debounce, '1 | 2 3(3)', ['1 cancelled', '3 queued']],
  ['debounces a cancelled run', debounce, debounce, '1 | 2 3 cancel', ['1 cancelled', '3 cancelled']],
  ['drops the duplicates of a cancelled run', untilDone, untilDone, '1 2 cancel', ['1 cancelled']],
  ['frees a key', untilDone, untilDone, '1 | refund 2(2) 3(2)', ['1 cancelled', '2 queued']],
  ['cancels by another key', later({ key: 'old' }), untilDone, '1(1) refund', ['1 cancelled']],
  ['cancels by no such key', untilDone, later({ key: 'new' }), '1(1) refund', ['1 queued']],
])('J5, R26: the worker has the last word if its code %s', async (_, old, live, script, expected) => {
  const open = versions()
  const web = open(old)
  async function catchUp(): Promise<string[]> {
    const { app, settled } = open(live)
    await app.start()
    return settled().finally(() => app.close())
  }
  for (const word of script.split(' ')) {
    const [n, found] = word.match(/\d/g)?.map(Number) ?? []
    if (word === '|') await catchUp()
    else if (word === 'cancel') expect(await web.job.cancel({ dedupeKey: 'a' })).toBe(true)
    else await web.publish('a', n, word === 'refund' ? 'refunded' : 'paid')
    if (found) expect(await numberOf(await web.job.get({ dedupeKey: 'a' }))).toBe(found)
  }
  expect(await catchUp()).toEqual(expected)
  expect(web.handled).toEqual([])
})

it('J3, R26: two web processes with different code create their runs in the order of the events', async () => {
  const open = versions()
  const web = open((data) => data.n === 2 && inOrder(data))
  for (const n of [1, 2]) await web.publish('a', n)
  const second = await web.job.get({ dedupeKey: '2' })
  const worker = open(inOrder)
  const first = await worker.job.get({ dedupeKey: '1' })
  await worker.app.start()
  await expect.poll(() => web.handled).toEqual([1, 2])
  expect(await Promise.all([first, second].map((run) => web.job.result(run!.id)))).toEqual([1, 2])
})

it("J3, R26: an event that commits after a call isn't passed by a later one that the call has left", async () => {
  const open = versions()
  const choose: Choose = (data) => ({ ...inOrder(data), key: data.id })
  const web = open(choose)
  await web.job.get(await web.publish('first', 0))
  const tx = await begin()
  await web.app.store.stream(web.job.name).publish({ type: 'paid', data: { id: 'a', n: 1 } }, { tx })
  await web.publish('a', 2)
  await web.publish('b', 3)
  expect(await web.job.get({ dedupeKey: '3' }, { tx })).toBeDefined()
  await tx.query('commit')
  await open(choose).app.start()
  await expect.poll(() => web.handled.filter((n) => n % 3 > 0)).toEqual([1, 2])
})

it("R26: the run of a skipped event doesn't interrupt a run of its key that has started since", async () => {
  const open = versions()
  const web = open((data) => data.n === 2 && { dedupeKey: '2' })
  for (const n of [1, 2]) await web.publish('a', n)
  await web.job.get({ dedupeKey: '2' })
  const { id } = await web.job.send({ id: 'a', n: 3 }, { key: 'one', delayMs: hour })
  await shop.query('update millrace.messages set attempts = 1 where id = $1', [id])
  const worker = open((data) => data.n === 1 && inOrder(data))
  await worker.app.start()
  await worker.settled()
  expect((await web.job.get({ dedupeKey: '1' }))!.id).toBeGreaterThan(id)
})

it("J5, J7: a read doesn't cancel by an earlier `cancelKey`", async () => {
  const open = versions()
  const web = open(untilDone)
  const run = await web.publish('a', 1)
  await web.publish('a', 2, 'refunded')
  await web.job.get(run)
  const worker = open(untilDone, () => 'other')
  await worker.app.start()
  expect(await worker.settled()).toEqual(['1 queued'])
})

it('J3: an event runs once if the newer code has no `runOptions`', async () => {
  const open = versions()
  const web = open(byId)
  await web.job.get(await web.publish('a', 1))
  const worker = open(undefined)
  await worker.app.start()
  await expect.poll(worker.settled).toEqual(['1 succeeded'])
  expect(web.handled).toEqual([1])
})

it("J5: the worker doesn't wait for a transaction that has signalled an early run, nor run it by earlier options", async () => {
  const open = versions()
  const web = open(byId)
  const tx = await begin()
  expect(await web.job.signal(await web.publish('a', 1), 'approval', 1, { tx })).toBe(true)
  await web.publish('b', 2)
  const worker = open((data) => data.n === 2 && byId(data))
  await worker.app.start()
  await expect.poll(() => web.handled).toEqual([2])
  await tx.query('commit')
  await expect.poll(worker.settled).toEqual(['1 cancelled', '2 succeeded'])
})

it('J5: a delayed early run that stays locked holds up no other event, and gets the newer options when it is due', async () => {
  const open = versions()
  const web = open(later({}))
  const run = await web.publish('a', 1)
  const { id } = (await web.job.get(run))!
  const tx = await begin()
  await web.job.signal(run, 'approval', 1, { tx })
  await web.publish('b', 2)
  const worker = open((data) => data.n === 2 && byId(data))
  await worker.app.start()
  await expect.poll(() => web.handled).toEqual([2])
  await tx.query('commit')
  await web.app.store.queue(web.job.name).update(id, { delayMs: 0 })
  await expect.poll(worker.settled).toEqual(['1 cancelled', '2 succeeded'])
})

it('J5: a worker holds no early run while it waits for another one', async () => {
  const open = versions()
  const web = open(later({}))
  const free = (await web.job.get(await web.publish('a', 1)))!
  const tx = await begin()
  await web.job.signal(await web.publish('b', 2), 'approval', 1, { tx })
  await Promise.all([
    tx.query(`${untilRetry}; select millrace.lock_run(${free.id}); commit`),
    open(byId).app.start(),
  ])
  await expect.poll(() => web.handled.toSorted()).toEqual([1, 2])
})

it('R26: a signal reaches an early run that is just getting its options', async () => {
  const open = versions()
  const web = open(byId)
  const run = await web.publish('a')
  const { id } = (await web.job.get(run))!
  const router = await begin()
  await router.query(`select millrace.apply_run_options(m, '{}') from millrace.messages m where id = $1`, [
    id,
  ])
  const signalling = web.job.signal(run, 'approval')
  await expect
    .poll(() =>
      shop.query(
        'select from pg_locks where not granted and pid in (select pid from pg_stat_activity where datname = current_database())',
      ),
    )
    .not.toEqual([])
  await router.query('commit')
  expect(await signalling).toBe(true)
})

it('R26: a call finds its run behind more than a page of skipped events, and of others', async () => {
  const open = versions()
  const choose = vi.fn<Choose>((data) => data.n > 1_100 && byId(data))
  const web = open(choose)
  await web.publish('first')
  await shop.query(
    `select count(millrace.publish_event($1, 'paid', json_build_object('id', 'o' || n, 'n', n)::jsonb)) from generate_series(1, 2200) n`,
    [web.job.name],
  )
  // a call gives up after five seconds, which a slow machine needs for so many runs
  const stopped = stoppedClock(systemClock)
  const spies = [
    vi.spyOn(systemClock, 'now').mockReturnValue(systemClock.now()),
    vi.spyOn(systemClock, 'setTimeout').mockImplementation(stopped.setTimeout),
  ]
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
  expect(await web.job.get({ dedupeKey: 'o2200' })).toMatchObject({ state: 'queued' })
  choose.mockClear()
  expect(await web.job.get({ dedupeKey: 'o1' })).toBeUndefined()
  expect(choose).not.toHaveBeenCalled()
})

/** A web process, and a worker with the same code whose `runOptions` only answers after `goOn`. */
async function besideWorker(choose: Choose, options: Limits = {}) {
  const open = versions(options)
  let goOn!: () => void
  const gate = new Promise<void>((resolve) => (goOn = resolve))
  const asked = vi.fn<ChooseLater>((data) => gate.then(() => choose(data)))
  const web = open(choose)
  await open(asked).app.start()
  // so that the worker has caught up, and claims
  await web.job.result((await web.job.send({ id: 'first', n: 0 }, { key: null, dedupeKey: null })).id)
  return { web, asked, goOn }
}

it('Q11: an early run that a worker has claimed counts as one start', async () => {
  const { web, asked, goOn } = await besideWorker(byId, { rateLimit: { starts: 2, perMs: hour } })
  await web.job.get(await web.publish('a', 1))
  // for its event, and for the claim
  await expect.poll(() => asked.mock.calls.length).toBe(2)
  goOn()
  await expect.poll(() => web.handled).toEqual([0, 1])
})

it('J3: a debounced event gets one run while a worker is routing it', async () => {
  const { web, asked, goOn } = await besideWorker(debounce)
  const run = await web.publish('a', 1)
  await expect.poll(() => asked.mock.calls.length).toBe(1)
  await web.job.get(run)
  await web.job.get(await web.publish('a', 2))
  goOn()
  expect(await web.settled()).toEqual(['1 cancelled', '2 queued', 'undefined succeeded'])
})

it('Q13: a run that is sent after a call replaces the runs of earlier events', async () => {
  const open = versions()
  const web = open(debounce)
  for (const n of [1, 2]) await web.job.get(await web.publish('a', n))
  const data = { id: 'a', n: 3 }
  const { id } = await web.job.send(data, {
    key: null,
    dedupeKey: 'a',
    dedupeMode: 'debounce',
    delayMs: hour,
  })
  await open(debounce).app.start()
  expect(await web.settled()).toEqual(['1 cancelled', '2 cancelled', 'undefined queued'])
  expect(await web.job.get({ dedupeKey: 'a' })).toMatchObject({ id })
})

describe.each(['debounce', 'replace'] as const)('Q13: in the mode %s, an event', (dedupeMode) => {
  const chosen = { dedupeKey: 'a', dedupeMode, delayMs: hour }
  const choose = later(chosen)
  const options = { ...chosen, key: null }
  const newer = { id: 'a', n: 2 }

  it.each(Object.entries(ways))('replaces no later send that commits while %s reads it', async (_, start) => {
    const open = versions()
    const web = open(choose)
    await web.job.get(await web.publish('a', 1))
    const tx = await begin()
    const { id } = await web.job.send(newer, { ...options, tx })
    await Promise.all([tx.query(`${untilBlocking}; commit`), start(open(choose).app)])
    expect(await web.settled()).toEqual(['1 cancelled', 'undefined queued'])
    expect(await web.job.get({ dedupeKey: 'a' })).toMatchObject({ id })
  })

  it('replaces no later send that has kept an earlier id after the longest wait', async () => {
    const open = versions()
    const web = open(choose)
    const capped = { ...options, maxDelayMs: 2 * hour }
    const { id } = await web.job.send({ id: 'a', n: 0 }, capped)
    await web.job.get(await web.publish('a', 1))
    await shop.query(
      `update millrace.dedupe_keys set first_sent_at = now() - interval '3 hours' where message_id = $1`,
      [id],
    )
    expect(await web.job.send(newer, capped)).toMatchObject({ id })
    await shop.query(`update millrace.messages set state = 'delayed', due_at = 'tomorrow' where id = $1`, [
      id,
    ])
    await open(choose).app.start()
    expect(await web.settled()).toEqual(['1 cancelled', 'undefined queued'])
  })

  it('replaces no later send if its early run only gets its options at a claim', async () => {
    const open = versions()
    const web = open(() => ({ dedupeKey: 'old' }))
    await web.publish('a', 1)
    await web.job.get({ dedupeKey: 'old' })
    const tx = await begin()
    await web.job.signal({ dedupeKey: 'old' }, 'approval', 1, { tx })
    await open(choose).app.start()
    await web.settled()
    await web.job.send(newer, options)
    await tx.query('commit')
    await expect.poll(web.settled).toEqual(['1 cancelled', 'undefined queued'])
  })

  it.each([
    ['with', ['1 cancelled', 'undefined queued']],
    ['without', ['undefined queued']],
  ])('replaces no later send %s a call after both', async (call, expected) => {
    const open = versions()
    const web = open(choose)
    const run = await web.publish('a', 1)
    const { id } = await web.job.send(newer, options)
    if (call === 'with') await web.job.get(run)
    await open(choose).app.start()
    expect(await web.settled()).toEqual(expected)
    expect(await web.job.get(run)).toMatchObject({ id })
  })

  it('replaces an earlier send of its own transaction, also after an event that has given way', async () => {
    const open = versions()
    const web = open(choose)
    await web.job.get(await web.publish('a', 1))
    const tx = await begin()
    await web.job.send(newer, { ...options, tx })
    await web.app.store.stream(web.job.name).publish({ type: 'paid', data: { id: 'a', n: 3 } }, { tx })
    await tx.query('commit')
    await open(choose).app.start()
    expect(await web.settled()).toEqual(['1 cancelled', '3 queued', 'undefined cancelled'])
  })

  it('still gets a run if a later send has run before the event committed', async () => {
    const open = versions()
    const web = open(choose)
    await open(choose).app.start()
    const tx = await begin()
    await web.app.store.stream(web.job.name).publish({ type: 'paid', data: { id: 'a', n: 1 } }, { tx })
    await web.job.result((await web.job.send(newer, { ...options, delayMs: 0 })).id)
    await tx.query('commit')
    expect(await web.settled()).toEqual(['1 queued', 'undefined succeeded'])
  })
})

it("Q13: an early run that replaces one after the longest wait is due, and doesn't make that one vanish", async () => {
  const open = versions()
  const choose = later({ dedupeMode: 'debounce', maxDelayMs: 2 * hour })
  const web = open(choose)
  const { id } = await web.job.send({ id: 'a', n: 1 }, choose({ id: 'a', n: 1 }) || {})
  await shop.query(
    `update millrace.dedupe_keys set first_sent_at = now() - interval '3 hours' where message_id = $1`,
    [id],
  )
  const early = await web.job.get(await web.publish('a', 2))
  await open(choose).app.start()
  expect(await web.job.result(early!.id)).toBe(2)
  expect(await web.job.get(id)).toMatchObject({ state: 'cancelled' })
})
