import { sql } from 'drizzle-orm'
import type pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { claimMessages } from '../../../src/work/queues/claim-messages.ts'
import type { ClaimedOf, QueueHandle } from '../../../src/work/queues/queue-handle.ts'
import { tenantHeader } from '../../../src/work/queues/run-headers.ts'
import { createRandom } from '../../support/random.ts'
import { readsOf } from '../../support/reads-of.ts'
import { openDb, passTime, type OpenDb } from './support.ts'

let open: OpenDb
let store: Millrace
let holder: pg.PoolClient
let count = 0
beforeAll(async () => {
  open = await openDb()
  store = createMillrace({ db: open.db })
  holder = await open.pool.connect()
  await holder.query(
    'begin isolation level repeatable read; select pg_current_xact_id(), count(*) from millrace.messages',
  )
  await open.pool.query(
    'do $$ begin for n in 1..60 loop perform pg_current_xact_id(); commit; end loop; end $$',
  )
})
afterAll(async () => {
  holder.release(true)
  await store.close()
  await open.close()
})

const fresh = (): QueueHandle<number> => store.queue<number>(`aged-${++count}`)
const hourMs = 3_600_000
const take = async (queue: QueueHandle<number>, limit = 100) =>
  (await queue.claim({ limit, leaseMs: hourMs })).messages

/** A front takes three calls to move at first, and two from then on. */
async function moveFront({ name }: QueueHandle<number>, times = 3): Promise<void> {
  for (let n = 0; n < times; n++)
    await open.pool.query('select millrace.move_front(millrace.ensure_queue($1))', [name])
}

describe('while another session holds an old snapshot', () => {
  it.for([{ types: [] }, { types: ['a'] }])(
    'claims of types $types and drains skip finished messages',
    async ({ types }) => {
      const queue = fresh()
      await queue.configure({ concurrency: 1000, target: { url: 'https://example.com/' } })
      await queue.sendMany([{ data: -1, type: 'a', delayMs: 24 * hourMs }])
      const sizes = [500, 500, 500, ...Array<number>(6).fill(2)]
      for (const limit of sizes) {
        await queue.sendMany(
          Array.from({ length: limit }, (_, data) => ({ data, type: 'a', priority: data % 3 })),
        )
        await queue.ack((await queue.claim({ limit: limit + 1, types })).messages)
      }
      // the oldest message comes before all the dead ones
      await passTime(open, queue.name, 24 * hourMs)
      await queue.send({ data: 1, type: 'a', priority: 2 })
      const { entries } = await readsOf(open.db, async (on) => {
        expect(await runQuery(on, sql`select o_ready from millrace.waiting_queues(10, false)`)).toEqual([
          { o_ready: 2 },
        ])
        const { messages } = await claimMessages(on, queue.name, { limit: 10, types })
        expect(messages.map(({ dataText }) => dataText)).toEqual(['-1', '1'])
      })
      expect(entries).toBeLessThan(500)
      await queue.configure({ paused: true })
    },
  )

  it('Q10: claims skip the finished messages of tenants, and find a new tenant at once', async () => {
    const queue = fresh()
    const send = (length: number, tenantOf: (n: number) => string) =>
      queue.sendMany(
        Array.from({ length }, (_, data) => ({ data, headers: { [tenantHeader]: tenantOf(data) } })),
      )
    await send(1500, () => 'large')
    await send(1000, (n) => `small ${n}`)
    for (const limit of [1000, 1000, ...Array<number>(6).fill(2)]) await queue.ack(await take(queue, limit))
    await send(1, () => 'new')
    const { entries } = await readsOf(open.db, async (on) => {
      const { messages } = await claimMessages(on, queue.name, { limit: 3 })
      expect(messages.map(({ dataText }) => dataText)).toEqual(['1012', '0', '1013'])
    })
    expect(entries).toBeLessThan(300)
  })

  it.for(['read committed', 'repeatable read'] as const)(
    'Q2: what commits late at %s is claimed',
    async (isolationLevel) => {
      const queue = fresh()
      await queue.send({ data: 1 })
      const held = await take(queue)
      await open.db.drizzle.transaction(
        async (tx) => {
          await queue.giveBack(held, { tx })
          await queue.sendMany([{ data: 2 }, { data: 3, delayMs: 1 }], { tx })
          await queue.send({ data: 4, headers: { [tenantHeader]: 'acme' } }, { tx })
          await moveFront(queue, 5)
        },
        { isolationLevel },
      )
      expect(await take(queue)).toMatchObject([1, 4, 2, 3].map((data) => ({ data })))
    },
  )

  it('Q2: a claim passes locked messages, which are claimed after a rollback', async () => {
    const queue = fresh()
    await queue.sendMany([1, 2, 3].map((data) => ({ data })))
    await moveFront(queue)
    const other = await open.pool.connect()
    onTestFinished(() => other.release(true))
    await other.query('begin')
    await other.query('select millrace.claim_messages($1, 2, null, null, null, 0, null, null, null)', [
      queue.name,
    ])
    expect(await take(queue, 1)).toMatchObject([{ data: 3 }])
    await moveFront(queue)
    await other.query('rollback')
    expect(await take(queue)).toMatchObject([{ data: 1 }, { data: 2 }])
  })

  it.for([3, 90])(
    'Q2: a queue with %i priorities finds what a scan of the table finds',
    async (priorities) => {
      const queue = fresh()
      const random = createRandom(`fronts ${priorities}`)
      const below = (bound: number): number => random.whole(0, bound - 1)
      const place = () => ({ priority: below(priorities) - 1, delayMs: below(4) === 0 ? hourMs : 0 })
      const message = () => ({
        data: 1,
        type: 'a',
        ...place(),
        headers: below(2) === 0 ? undefined : { [tenantHeader]: `t${below(3)}` },
        key: below(4) === 0 ? `k${below(3)}` : undefined,
      })
      const sent = await queue.sendMany(Array.from({ length: priorities }, message))
      const held: ClaimedOf<number>[] = []
      const claim = async () => held.unshift(...(await take(queue, 4)))
      const actions = [
        async () => sent.push(...(await queue.sendMany([message(), message(), message()]))),
        claim,
        claim,
        () => queue.ack(held.splice(0, 3)),
        () => queue.giveBack(held.splice(0, 1)),
        () => queue.extend(held, { leaseMs: 2 * hourMs }),
        () =>
          queue.retry(held.splice(0, 2).map(({ id, lease }) => ({ id, lease, delayMs: below(2) * 600_000 }))),
        () => queue.fail(held.splice(0, 1).map(({ id, lease }) => ({ id, lease, reason: 'no' }))),
        () => queue.redrive(),
        () => queue.update(sent[below(sent.length)]!.id, place()),
        () => queue.configure({ keyConcurrency: 1 + below(2), concurrency: below(2) === 0 ? null : 1000 }),
        () => passTime(open, queue.name, hourMs / 2),
      ]
      for (let step = 0; step < 100; step++) {
        await moveFront(queue, below(3))
        await actions[below(actions.length)]!()
        const { rows } = await open.pool.query<Record<string, unknown>>(
          `select millrace.ready_messages(q.id, null, 1000) as found, millrace.ready_messages(q.id, '{a}', 1000) as typed,
            array(select id from millrace.messages where queue_id = q.id and state = 'ready' order by priority, id) as oldest,
            array(select id from millrace.messages where queue_id = q.id and state = 'ready'
              order by priority, tenant desc, id) as ready,
            millrace.ready_in_turns(q.id, 7) as turns,
            array(select id from millrace.messages m where queue_id = q.id and state = 'ready'
              order by priority, row_number() over (partition by priority, tenant order by id), tenant >= coalesce(
                (select tenant from millrace.queue_turns t where t.queue_id = q.id and t.priority = m.priority), ''), tenant desc
              limit 7) as fair,
            millrace.next_due_at(q.id) as next, 1000 - millrace.free_places(q.id, 1000) as taken,
            (select count(*)::integer from millrace.messages where queue_id = q.id and state = 'leased' and counted) as counted,
            (select min(due_at) from millrace.messages where queue_id = q.id and state in ('delayed', 'leased')) as due
          from millrace.queues q where name = $1`,
          [queue.name],
        )
        const { ready, oldest, fair, due, counted, ...found } = rows[0]!
        expect(found).toEqual({ found: ready, typed: oldest, turns: fair, next: due, taken: counted })
      }
    },
  )
})
