import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { configureQueue } from '../../../src/work/queues/configure-queue.ts'
import { listDeadLetters } from '../../../src/work/queues/dead-letters.ts'
import type { NewMessage } from '../../../src/work/queues/message.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { Crew, Member, type MemberOptions } from './crew.ts'
import { messageStates, openDb, type OpenDb } from './support.ts'

let open: OpenDb
let crew: Crew
beforeAll(async () => {
  open = await openDb()
})
afterAll(() => open.close())

/** Returns the ids of all messages of the queue. */
async function send(count: number, message: Partial<NewMessage> = {}): Promise<number[]> {
  await sendMessages(
    open.db,
    crew.queue,
    Array.from({ length: count }, () => ({ dataText: '1', maxAttempts: 1, ...message })),
  )
  return (await left()).map(({ id }) => id)
}

const left = () => messageStates(open, crew.queue)
const dead = () => listDeadLetters(open.db, crew.queue)
const startedIds = (): number[] => crew.started.map(({ id }) => id)

async function succeedAll(): Promise<void> {
  for (const job of [...crew.running]) job.succeed()
  await crew.pass(5)
}

/** Starts a process whenever the last one has crashed, until the queue is empty. Returns the number of crashes. */
async function restartUntilEmpty(options: MemberOptions): Promise<number> {
  let crashes = 0
  let member = await crew.start(options)
  while (crashes < 10 && (await left()).length > 0) {
    await crew.pass(5)
    if (!member.isDead) continue
    crashes++
    await crew.kill(member)
    member = await crew.start(options)
  }
  return crashes
}

/** Another transaction holds the message until the claim has skipped it, and is about to lease another one. */
async function wakeWhileLocked(id: number): Promise<void> {
  await open.pool.query(`
    create function public.wait_for_test() returns trigger language plpgsql as
      'begin perform pg_advisory_xact_lock(1); return new; end';
    create trigger wait_for_test before update on millrace.messages
      for each row when (new.state = 'leased') execute function public.wait_for_test()`)
  const tx = await open.pool.connect()
  onTestFinished(async () => {
    await tx.query('rollback; drop function public.wait_for_test cascade').finally(() => tx.release())
  })
  await tx.query('begin; select pg_advisory_xact_lock(1)')
  await tx.query('select from millrace.messages where id = $1 for update', [id])
  const woken = crew.wake()
  const waiters = 'select from pg_locks where not granted and pg_backend_pid() = any(pg_blocking_pids(pid))'
  await expect.poll(async () => (await tx.query(waiters)).rowCount).toBe(1)
  await tx.query('rollback')
  await woken
}

describe.each(['work', 'push'] as const)('%s', (kind) => {
  beforeEach(async () => {
    crew = await Crew.create(open, kind)
  })

  it('Q8: a killed process costs the messages that it had claimed no attempt', async () => {
    const ids = await send(600)
    const options = { concurrency: 128, prefetch: 512 }
    await crew.kill(await crew.start(options))
    expect(crew.started.splice(0)).toHaveLength(128)
    crew.onStart = (job) => job.succeed()
    await restartUntilEmpty(options)
    expect(new Set(startedIds())).toEqual(new Set(ids))
    expect(await dead()).toEqual([])
  })

  it('Q8: a message loses no attempt if its claim went on to take an older one, which started first', async () => {
    const member = await crew.start({ concurrency: 1 })
    await send(1, { maxAttempts: 5 })
    const [older, newer] = await send(1, { maxAttempts: 5, key: 'k' })
    // the claim blocks this one, and so looks for more
    await send(1, { key: 'k' })
    await wakeWhileLocked(older!)
    expect(startedIds()).toEqual([older])
    expect(await left()).toMatchObject([{ state: 'leased' }, { state: 'leased' }, { state: 'blocked' }])
    await crew.kill(member)
    await crew.start()
    expect(crew.started.filter(({ id }) => id === newer).map(({ attempt }) => attempt)).toEqual([1])
  })

  it('Q8: only messages that started die, however often their process is killed', async () => {
    await send(6)
    for (let kills = 0; kills < 4; kills++) await crew.kill(await crew.start())
    const ids = (await dead()).map(({ id }) => id)
    expect(ids).not.toEqual([])
    expect(startedIds()).toEqual(expect.arrayContaining(ids))
  })

  it('counts the attempt of a single message that was running when its process was killed', async () => {
    await send(1, { maxAttempts: 5 })
    for (let kills = 0; kills < 4; kills++) await crew.kill(await crew.start())
    expect(crew.started.map(({ attempt }) => attempt)).toEqual([1, 2, 3, 4])
  })

  it.each(['with', 'without'])('Q8: claimed messages obey a pause, %s notifications', async (how) => {
    await send(20)
    await crew.start({ prefetch: 10 })
    await configureQueue(open.db, crew.queue, { paused: true })
    if (how === 'with') await crew.wake()
    await crew.pass(how === 'with' ? 50 : 500)
    await succeedAll()
    expect(crew.started).toHaveLength(2)
    expect(await left()).toMatchObject(Array.from({ length: 18 }, () => ({ state: 'ready', attempts: 0 })))
  })

  it('N6: messages start when a rate limit is removed right after it has held them back', async () => {
    await configureQueue(open.db, crew.queue, { rateLimit: 0.002 })
    await send(2)
    await crew.start()
    await succeedAll()
    expect(crew.started).toHaveLength(1)
    await configureQueue(open.db, crew.queue, { rateLimit: null })
    await crew.wake()
    await crew.pass(1_000)
    expect(crew.started).toHaveLength(2)
  })

  it('Q8: messages behind slow ones go to a process that is free, and are not claimed ahead again', async () => {
    await send(6)
    const busy = await crew.start()
    const free = await crew.start({ concurrency: 4 })
    await crew.pass(500)
    const before = busy.statementCount
    await crew.pass(5000)
    expect(busy.statementCount).toBe(before)
    await crew.wake()
    expect(crew.started.filter(({ member }) => member === free)).toHaveLength(4)
  })

  it.each([
    ['starts the message if nobody took it over', false],
    ['leaves the message to the one that took it over', true],
  ])('Q1: a process that was frozen during a claim %s', async (_, isTaken) => {
    const member = await crew.start()
    const [id] = await send(1)
    member.onLease = async () => {
      await member.clock.advance(5000)
      if (isTaken)
        await open.pool.query('update millrace.messages set lease_token = gen_random_uuid() where id = $1', [
          id,
        ])
    }
    await crew.wake()
    expect(startedIds()).toEqual(isTaken ? [] : [id])
  })

  it('Q1: a process that was frozen while a start was noted leaves the message to the one that took it over', async () => {
    const [id] = await send(1)
    for (let kills = 0; kills < 2; kills++) await crew.kill(await crew.start())
    const member = new Member(crew, { concurrency: 1, prefetch: 0 })
    let frozen: Promise<unknown> | undefined
    member.onAnswer = async () => {
      if (member.leases.size === 0) return
      await (frozen ??= open.pool
        .query('update millrace.messages set lease_token = gen_random_uuid() where id = $1', [id])
        .then(() => member.clock.advance(5000)))
    }
    crew.members.add(member)
    await crew.wake()
    expect(frozen).toBeDefined()
    expect(startedIds()).toEqual([id, id])
  })

  it('claims and settles quick jobs by the hundred', async () => {
    for (const _ of [1, 2]) await send(1000)
    crew.onStart = (job) => job.succeed()
    const member = await crew.start({ concurrency: 10, prefetch: 500 })
    await crew.pass(5)
    expect(await left()).toEqual([])
    expect(member.statementCount).toBeLessThan(40)
  })

  it('Q9: a stop gives back the last attempts that it interrupts', async () => {
    await send(3)
    const member = await crew.start()
    // one handler reacts to its signal, and the other doesn't
    crew.started[0]!.signal?.addEventListener('abort', () => crew.started[0]!.fail())
    await crew.stop(member)
    expect(await left()).toMatchObject(Array.from({ length: 3 }, () => ({ state: 'ready', attempts: 0 })))
  })

  it.each([
    [1, 0, null],
    [10, 10, null],
    [10, 10, 1],
  ])(
    'takes one statement for each job of a key, and wakes nobody (%i handlers, %i ahead, limit %j)',
    async (concurrency, prefetch, limit) => {
      await configureQueue(open.db, crew.queue, { concurrency: limit })
      const ids = await send(22, { key: 'k' })
      const member = await crew.start({ concurrency, prefetch })
      await succeedAll()
      const listener = await open.pool.connect()
      let wakes = 0
      listener.on('notification', () => wakes++)
      await listener.query('listen "millrace.wake"')
      const before = member.statementCount
      for (let job = 0; job < 20; job++) await succeedAll()
      await listener.query('select 1')
      listener.release(true)
      expect(startedIds()).toEqual(ids)
      expect({ statements: member.statementCount - before, wakes }).toEqual({ statements: 20, wakes: 0 })
    },
  )
})

describe('a handler', () => {
  beforeEach(async () => {
    crew = await Crew.create(open, 'work')
  })

  it('Q7: starts on time after two crashes, even if the database is slow to note the start', async () => {
    const [id] = await send(1)
    for (let kills = 0; kills < 2; kills++) await crew.kill(await crew.start())
    await configureQueue(open.db, crew.queue, { rateLimit: 1 })
    const blocker = await open.pool.connect()
    const member = new Member(crew, {})
    let isLocked = false
    member.onLease = async () => {
      await blocker.query('begin')
      await blocker.query('select from millrace.messages where id = $1 for update', [id])
      isLocked = true
    }
    await expect.poll(() => isLocked).toBe(true)
    const before = startedIds()
    await member.clock.advance(50)
    const after = startedIds()
    member.isDead = true
    blocker.release(true)
    expect({ before, after }).toEqual({ before: [id, id], after: [id, id, id] })
  })

  it.each([1, 3])(
    'Q8: that crashes its process only kills its own message (%i attempts)',
    async (maxAttempts) => {
      const poison = (await send(30, { maxAttempts }))[4]
      crew.onStart = (job) => (job.id === poison ? (job.member.isDead = true) : job.succeed())
      expect(await restartUntilEmpty({ concurrency: 10, prefetch: 10 })).toBe(maxAttempts + 2)
      expect(await dead()).toMatchObject([{ id: poison, attempts: maxAttempts }])
    },
  )

  it('gets other messages while those of two crashes run one at a time', async () => {
    await send(3)
    for (let kills = 0; kills < 2; kills++) await crew.kill(await crew.start())
    const ids = await send(1)
    await crew.start({ concurrency: 3, prefetch: 0 })
    expect(new Set([...crew.running].map(({ id }) => id))).toEqual(new Set([ids[0], ids[3]]))
  })

  it.each(['returns', 'hangs'])('Q9: that times out and then %s has failed, and makes room', async (then) => {
    await send(2)
    await crew.start({ concurrency: 1, prefetch: 0, timeoutMs: 5000 })
    const { signal, succeed } = crew.started[0]!
    await crew.pass(4999)
    expect(signal!.aborted).toBe(false)
    await crew.pass(1)
    expect(signal!.reason).toMatchObject({ name: 'TimeoutError' })
    if (then === 'returns') succeed()
    await crew.pass(1005)
    await succeedAll()
    expect(await dead()).toMatchObject([{ reason: 'the handler took longer than 5000 ms' }])
    expect(await left()).toEqual([])
  })

  it('leaves the causes of its error in the dead letter', async () => {
    await send(1)
    const cause = Object.assign(new Error('other side closed'), { code: 'UND_ERR_SOCKET' })
    crew.onStart = (job) => job.fail(new TypeError('fetch failed', { cause }))
    await restartUntilEmpty({})
    expect(await dead()).toMatchObject([
      { reason: 'fetch failed; caused by: UND_ERR_SOCKET: other side closed' },
    ])
  })
})

describe('queues with a target', () => {
  beforeEach(async () => {
    crew = await Crew.create(open, 'push')
  })

  async function fill(queues: number, each: number): Promise<void> {
    const { rows } = await open.pool.query<{ name: string }>(
      `insert into millrace.queues (name, target_url, target_timeout_ms, target_secret)
        select name || '-' || n, target_url, target_timeout_ms, $3
        from millrace.queues, generate_series(1, $2) n where name = $1 returning name`,
      // an encrypted secret only fits its own queue
      [crew.queue, queues, `whsec_${btoa('a secret for all these queues')}`],
    )
    const messages = Array.from({ length: each }, () => ({ dataText: '1' }))
    await open.db.transaction(async ({ drizzle: tx }) => {
      for (const { name } of rows) await sendMessages(open.db, name, messages, { tx })
    })
  }
  const served = (): number => new Set(crew.started.map(({ queue }) => queue)).size

  it('take turns, also if there are 1,000 and the first ones stay busy', async () => {
    await fill(1000, 3)
    await crew.start({ concurrency: 128, prefetch: 512, places: 100 })
    for (let round = 0; round < 10; round++) await succeedAll()
    expect(crew.started).toHaveLength(1100)
    expect(served()).toBe(1000)
  }, 120_000)

  it('Q8: lose no attempt if they claim at once for a single place, and their process is killed', async () => {
    await fill(4, 1)
    await crew.kill(await crew.start({ places: 1 }))
    await crew.start()
    expect(crew.started.map(({ attempt }) => attempt).toSorted((a, b) => a - b)).toEqual([1, 1, 1, 1, 2])
  })

  it('Q8: give back what waits for a place, and keep their turn', async () => {
    await fill(4, 5)
    await crew.start({ places: 1 })
    await crew.pass(500)
    const states = await Promise.all([1, 2, 3, 4].map((n) => messageStates(open, `${crew.queue}-${n}`)))
    expect(states.flat().filter(({ state }) => state === 'leased')).toHaveLength(1)
    for (let turn = 0; turn < 4; turn++) await succeedAll()
    expect(served()).toBe(4)
  })
})

it('an acknowledgement that also claims still waits for the disk, and wakes others for what it leaves', async () => {
  crew = await Crew.create(open, 'work')
  await send(2, { key: 'k' })
  await crew.start()
  const client = await open.pool.connect()
  const woken = new Promise((resolve) => client.once('notification', resolve))
  await client.query('listen "millrace.wake"; set synchronous_commit = on')
  const { rows } = await client.query(
    `select distinct current_setting('synchronous_commit') as durability from millrace.messages m,
      millrace.ack_and_claim($1, 1, '{other}', null, null, 0, null, true, null, array[m.id], array[m.lease_token], '{k}')
      where m.id = $2`,
    [crew.queue, crew.started[0]!.id],
  )
  await woken
  client.release(true)
  expect(rows).toEqual([{ durability: 'on' }])
})

it('Q8: a message loses no attempt while its worker waits to hear whether the queue is paused', async () => {
  crew = await Crew.create(open, 'work')
  const [first, second] = await send(2, { maxAttempts: 5, key: 'k' })
  await send(1)
  const member = await crew.start({ concurrency: 1, prefetch: 1 })
  const asked = new Promise<() => void>((resolve) => {
    member.onAnswer = () => new Promise(resolve)
  })
  member.wake()
  await member.clock.advance(50)
  const answer = await asked
  member.onAnswer = async () => {}
  // it gives back what it had claimed ahead, so its next acknowledgement claims
  await member.clock.advance(500)
  crew.started[0]!.succeed()
  await expect.poll(left).toMatchObject([{ id: second, state: 'leased' }, { state: 'ready' }])
  expect(startedIds()).toEqual([first])
  member.isDead = true
  answer()
  await crew.kill(member)
  await crew.start()
  expect(crew.started[1]).toMatchObject({ id: second, attempt: 1 })
})
