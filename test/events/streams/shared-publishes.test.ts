import { describe, expect, it } from 'vitest'
import type { Db, DrizzlePg } from '../../../src/postgres/db/port.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { createSharedAck, createSharedClaim } from '../../../src/work/queues/shared-calls.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { readEvents } from '../../../src/events/streams/read-events.ts'
import { holdTransaction } from '../../postgres/contract/support/held.ts'
import { spyOn } from '../../work/queues/spied-db.ts'
import { openForSharing } from '../../work/queues/support.ts'

const event = (data: unknown) => ({
  type: 'made',
  key: `k"${String(data)}\\`,
  dataText: JSON.stringify(data),
})

/** Postgres reports an error before it rolls back, so a refused publish can hold the stream back a moment longer. */
async function readAfterRefusal(db: Db, stream: string): Promise<string[]> {
  await expect.poll(async () => (await readEvents(db, stream)).held).toBe(false)
  return (await readEvents(db, stream)).events.map(({ dataText }) => dataText)
}

describe('publishes that are under way at once', () => {
  const given = openForSharing()

  it('S1: share statements, each with its own offsets, all events there once and in order', async () => {
    const { db, calls } = spyOn(given().db)
    const published = await Promise.all(
      Array.from({ length: 40 }, (_, n) => publishEvents(db, 'many', [event(n), event(`${n}b`)])),
    )
    const { events } = await readEvents(given().db, 'many', { limit: 1000 })
    const dataAt = new Map(events.map(({ offset, dataText }) => [offset, JSON.parse(dataText) as unknown]))
    expect(dataAt.size).toBe(80)
    for (const [n, { offsets, replayed }] of published.entries()) {
      expect(offsets.map((offset) => dataAt.get(offset))).toEqual([n, `${n}b`])
      expect(replayed).toBe(false)
    }
    // the first goes at once, the others with the next
    expect(calls('publish')).toBe(2)
  })

  it('go by themselves in a transaction, or when they are large', async () => {
    const { db, calls } = spyOn(given().db)
    const large = { type: 'made', dataText: JSON.stringify('x'.repeat(20_000)) }
    await Promise.all([
      publishEvents(db, 'alone', [large], { idempotencyKey: 'a' }),
      publishEvents(db, 'alone', [large], { idempotencyKey: 'a' }),
      publishEvents(db, 'alone', [large]),
      publishEvents(db, 'alone', [large]),
      publishEvents(
        db,
        'alone',
        Array.from({ length: 101 }, () => event(2)),
      ),
      publishEvents(db, 'alone', []),
    ])
    expect(calls('publish')).toBe(6)
    await given().db.transaction(async ({ drizzle }) => {
      await publishEvents(db, 'alone', [event(3)], { tx: drizzle })
    })
    expect(calls('publish')).toBe(6)
    const { events } = await readEvents(given().db, 'alone', { limit: 1000 })
    expect(events).toHaveLength(1 + 2 + 101 + 1)
  })

  it('what Postgres refuses of one fails that one alone, and nothing of it is stored', async () => {
    await given().pool.query(`alter table millrace.events add constraint nothing_odd check (type <> 'odd')`)
    const odd = { type: 'odd', dataText: '0' }
    const outcomes = await Promise.allSettled([
      publishEvents(given().db, 'mixed', [event(0)]),
      publishEvents(given().db, 'mixed', [event(1)]),
      publishEvents(given().db, 'mixed', [event('with an odd one'), odd]),
      publishEvents(given().db, 'mixed', [event(2)]),
    ])
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected', 'fulfilled'])
    expect(outcomes[2]).toMatchObject({
      reason: { details: { sqlState: '23514', constraint: 'nothing_odd' } },
    })
    expect(await readAfterRefusal(given().db, 'mixed')).toEqual(['0', '1', '2'])
  })

  it('share statements with idempotency keys too, and a repeat gets the first offsets', async () => {
    const { db, calls } = spyOn(given().db)
    const publish = (n: number) =>
      publishEvents(db, 'keyed', [{ ...event(n), tenant: n % 2 ? `t${n}` : null }, event(`${n}b`)], {
        idempotencyKey: `"\u001E,${n}`,
      })
    // ten are repeated in the same statement
    const published = await Promise.all(Array.from({ length: 40 }, (_, n) => publish(n % 30)))
    expect([calls('publish_each'), calls('publish')]).toEqual([2, 0])
    const { events } = await readEvents(given().db, 'keyed', { limit: 1000 })
    const stored = new Map(
      events.map(({ offset, dataText, tenant }) => [offset, [JSON.parse(dataText), tenant]]),
    )
    expect(stored.size).toBe(60)
    for (const [place, { offsets, replayed }] of published.entries()) {
      const n = place % 30
      expect(offsets.map((offset) => stored.get(offset))).toEqual([
        [n, n % 2 ? `t${n}` : null],
        [`${n}b`, null],
      ])
      expect(replayed).toBe(place >= 30)
    }
    // the keys also count for publishes that share nothing
    const unshared = { ...given().db, capabilities: { ...db.capabilities, sharedStatements: false } }
    const again = await publishEvents(unshared, 'keyed', [event(2), event('2b')], {
      idempotencyKey: '"\u001E,2',
    })
    expect(again).toEqual({ ...published[2], replayed: true })
  })

  it('a key with other content fails that publish alone', async () => {
    const publish = (key: string, data: number) =>
      publishEvents(given().db, 'conflict', [event(data)], { idempotencyKey: key })
    const outcomes = await Promise.allSettled([
      publish('a', 0),
      publish('b', 1),
      publish('a', 2),
      publish('c', 3),
    ])
    expect(outcomes).toMatchObject([
      { value: { replayed: false } },
      { value: { replayed: false } },
      { reason: { code: 'IDEMPOTENCY_CONFLICT' } },
      { value: { replayed: false } },
    ])
    expect((await readAfterRefusal(given().db, 'conflict')).toSorted()).toEqual(['0', '1', '3'])
  })

  it.each([
    ['P0001', 'a trigger', 'DATABASE_ERROR'],
    ['40P01', 'a deadlock', 'DATABASE_BUSY'],
    ['57014', 'statement_timeout', 'DATABASE_BUSY'],
  ])('the error %s of %s fails no other publish with a key', async (state, _, code) => {
    await given().pool.query(`
      create or replace function public.refuse() returns trigger language plpgsql as
        $$ begin raise exception 'no' using errcode = new.type; end $$;
      create trigger refuse_${state} before insert on millrace.events
        for each row when (new.type = '${state}') execute function public.refuse()`)
    const outcomes = await Promise.allSettled(
      ['a', 'b', state, 'c'].map((type) =>
        publishEvents(given().db, state, [{ type, dataText: '0' }], { idempotencyKey: type }),
      ),
    )
    const stored = { value: { replayed: false } }
    expect(outcomes).toMatchObject([stored, stored, { reason: { code } }, stored])
    expect(await readAfterRefusal(given().db, state)).toHaveLength(3)
  })

  it('a lost connection repeats no publish with a key, because it may have been stored', async () => {
    const { db, calls, lose } = spyOn(given().db)
    lose('publish_each', 1)
    const published = publishEvents(db, 'lost', [event(0)], { idempotencyKey: 'a' })
    await expect(published).rejects.toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
    expect(calls('publish')).toBe(0)
  })

  it('D5: a key that an open transaction holds delays no other publish', async () => {
    const publish = (idempotencyKey: string, tx?: DrizzlePg) =>
      publishEvents(given().db, 'held', [event(idempotencyKey)], { idempotencyKey, tx })
    await publish('first')
    const held = await holdTransaction(given().db)
    const { offsets } = await publish('held', held.tx.drizzle)
    const [a, b, waiting, c] = [publish('a'), publish('b'), publish('held'), publish('c')]
    expect(await Promise.all([a, b, c])).toMatchObject(Array.from({ length: 3 }, () => ({ replayed: false })))
    await held.commit()
    expect(await waiting).toMatchObject({ offsets, replayed: true })
    expect((await readEvents(given().db, 'held', {})).events).toHaveLength(5)
  })

  it('share nothing on a driver that speaks HTTP', async () => {
    const { db, calls } = spyOn(given().db)
    const overHttp = Object.assign(Object.create(db) as Db, {
      capabilities: { interactiveTx: false, listen: false, sessionLocks: false },
    })
    await Promise.all([1, 2, 3, 4].map((n) => publishEvents(overHttp, 'http', [event(n)])))
    expect(calls('publish')).toBe(4)
    await sendMessages(overHttp, 'http', [{ dataText: '1' }, { dataText: '2' }])
    const claim = createSharedClaim(overHttp, 'http')
    const claimed = await Promise.all([claim(), claim(), claim()])
    expect(calls('claim_messages')).toBe(3)
    const ack = createSharedAck(overHttp, 'http')
    const messages = claimed.flatMap((one) => one.messages)
    expect(await Promise.all(messages.map((message) => ack([message])))).toEqual([[true], [true]])
    expect(calls('ack_messages')).toBe(2)
  })
})
