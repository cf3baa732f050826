import { sql } from 'drizzle-orm'
import { pgSchema, text } from 'drizzle-orm/pg-core'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import type { DrizzlePg } from '../../../src/postgres/db/port.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { describeOnEveryDriver } from '../contract/drivers.ts'
import { writes } from './support/writes.ts'

const within = { timeout: 20_000, interval: 20 }

describeOnEveryDriver(
  'a transaction',
  (given) => {
    let store: Millrace
    beforeAll(() => {
      store = createMillrace({ db: given().db })
    })

    it.each(writes)(
      'takes $name with it: back when it rolls back, there once it commits (Q3)',
      async (write) => {
        await write.prepare?.(store)
        const before = await write.look(store)
        const regret = new Error('changed my mind')
        const rolledBack = store.transaction(async (drizzle) => {
          await write.run(store, drizzle)
          throw regret
        })
        await expect(rolledBack).rejects.toBe(regret)
        expect(await write.look(store)).toEqual(before)
        await store.transaction((drizzle) => write.run(store, drizzle))
        expect(await write.look(store)).not.toEqual(before)
      },
    )

    it.each(writes)('refuses $name without its tx, which would commit on its own', async (write) => {
      await write.prepare?.(store)
      const before = await write.look(store)
      const forgetful = store.transaction(() => write.run(store, undefined as never))
      await expect(forgetful).rejects.toMatchObject({ code: 'INVALID_INPUT', details: { field: 'tx' } })
      expect(await write.look(store)).toEqual(before)
    })

    it('Q3: keeps a write with `{ tx: false }` after its rollback, or says that its only session is taken', async () => {
      const stream = store.stream('on-its-own')
      await stream.configure({})
      const regret = store.transaction(async () => {
        await stream.publish({ type: 'a', data: 1 }, { tx: false })
        throw new Error('changed my mind')
      })
      const hasOneSession = store.db.pool?.hasOneSession === true
      await expect(regret).rejects.toThrow(hasOneSession ? '`{ tx: false }` on PGlite' : 'changed my mind')
      expect((await stream.read()).events).toHaveLength(hasOneSession ? 0 : 1)
    })

    it('R2: lets savepoints and other statements take turns', async () => {
      const stream = store.stream('turns')
      await stream.configure({})
      const publish = (data: number, tx: DrizzlePg) => stream.publish({ type: 'n', data }, { tx })
      await store.transaction((tx) =>
        Promise.all(
          [1, 2, 3, 4].map((n) =>
            tx
              .transaction((inner) => publish(n, inner).then(() => n < 3 && inner.rollback()))
              .catch(() => publish(-n, tx)),
          ),
        ),
      )
      expect((await stream.read()).events.map(({ data }) => data).toSorted()).toEqual([-1, -2, 3, 4])
    })

    it('refuses another one, or a batch, of the same store inside it', async () => {
      const open = { code: 'INVALID_INPUT', details: { field: 'transaction' } }
      await expect(store.transaction(() => store.transaction(async () => {}))).rejects.toMatchObject(open)
      await expect(store.transaction(() => store.batch(() => []))).rejects.toMatchObject(open)
    })

    it('leaves alone what it started and what is called beside it', async () => {
      const stream = store.stream('beside')
      let goOn = (): void => {}
      const over = new Promise<void>((resolve) => (goOn = resolve))
      let later: Promise<unknown> | undefined
      await store.transaction(async () => {
        later = over.then(() => stream.publish({ type: 'a', data: 'later' }))
      })
      goOn()
      await later
      expect((await stream.read()).events).toMatchObject([{ data: 'later' }])
    })

    it('stores nothing of a call that nobody awaited, if it rolls back', async () => {
      const stream = store.stream('unawaited')
      const calls: Promise<unknown>[] = []
      const publish = (tx: DrizzlePg): void => void calls.push(stream.publish({ type: 'a', data: 1 }, { tx }))
      let ended: DrizzlePg | undefined
      const forgetful = store.transaction(async (tx) => {
        ended = tx
        publish(tx)
        throw new Error('changed my mind')
      })
      await expect(forgetful).rejects.toThrow('changed my mind')
      publish(ended!)
      const [, late] = await Promise.allSettled(calls)
      expect(late).toMatchObject({ reason: { code: 'INVALID_INPUT', details: { field: 'tx' } } })
      expect((await stream.read()).events).toEqual([])
    })

    it.each([
      ['select 1 / 0', 'division by zero'],
      ['commit', 'never commit'],
      ['/* a */ -- b\n ROLLBACK', 'never commit'],
    ])('fails and stores nothing if it ignores the error of %j', async (statement, words) => {
      const stream = store.stream('ignored')
      const ignoring = store.transaction(async (tx) => {
        await stream.publish({ type: 'a', data: 1 }, { tx })
        await tx.execute(sql.raw(statement)).catch(() => {})
      })
      await expect(ignoring).rejects.toThrow(words)
      expect((await stream.read()).events).toEqual([])
    })

    it('says how to pass the tx where it is passed wrongly', async () => {
      const event = { type: 'a', data: 1 }
      const wrong = { code: 'INVALID_INPUT', details: { field: 'tx' } }
      const bare = store.transaction((tx) => store.stream('w1').publish(event, tx as never))
      await expect(bare).rejects.toMatchObject({ ...wrong, message: expect.stringContaining('in an object') })
      await store.transaction(async (tx) => {
        await expect(store.stream('w1').publish(event, { tx: store as never })).rejects.toMatchObject(wrong)
        await expect(store.stream('w1').publish({ ...event, tx } as never, { tx })).rejects.toMatchObject({
          message: 'tx has no effect here: pass `{ tx }` last, to a call that can join a transaction',
        })
      })
      expect(() => createMillrace({ db: store.db.drizzle as never })).toThrow(/must come from a driver/)
    })

    it('takes a notification with it (N1)', async () => {
      const heard: string[] = []
      const listener = store.listen('news')
      const reading = (async () => {
        for await (const value of listener) if (value.kind === 'notification') heard.push(value.payload)
      })()
      await listener.ready
      await store
        .transaction(async (drizzle) => {
          await store.notify('news', 'rolled back', { tx: drizzle })
          throw new Error('changed my mind')
        })
        .catch(() => {})
      await store.transaction((drizzle) => store.notify('news', 'committed', { tx: drizzle }))
      await vi.waitFor(() => expect(heard).toEqual(['committed']), within)
      listener.close()
      await reading
    })
  },
  { needs: ['interactiveTx'] },
)

/** The caller's own; the search path of a test database is empty, so its schema is named. */
const table = pgSchema('shop').table('orders', { id: text('id').primaryKey() })

describeOnEveryDriver('a batch', (given, { capabilities }) => {
  let store: Millrace
  beforeAll(async () => {
    store = createMillrace({ db: given().db, pollMinMs: 50 })
    await store.db.drizzle.execute(sql`create schema if not exists shop`)
    await store.db.drizzle.execute(sql`drop table if exists shop.orders`)
    await store.db.drizzle.execute(sql`create table shop.orders (id text primary key)`)
  })
  const stored = async (): Promise<string[]> =>
    (await store.db.drizzle.select().from(table).orderBy(table.id)).map(({ id }) => id)

  it('commits every write of one statement together, and gives each its answer', async () => {
    const all = writes.filter(({ single }) => single)
    for (const write of all) await write.prepare?.(store)
    const before = await Promise.all(all.map((write) => write.look(store)))
    const answers = await store.batch((tx) => all.map((write) => write.run(store, tx)))
    const after = await Promise.all(all.map((write) => write.look(store)))
    for (const [index, write] of all.entries()) {
      expect({ [write.name]: after[index] }).not.toEqual({ [write.name]: before[index] })
    }
    expect(answers[0]).toEqual({ offset: expect.any(Number), replayed: false })
  })

  it("commits the caller's own rows with them, in the order given, and decodes them alike", async () => {
    const [inserted, { offset }, rows] = await store.batch((tx) => [
      tx.insert(table).values({ id: 'o_1' }).returning(),
      store.stream('orders').publish({ type: 'order.created', data: 'o_1' }, { tx, idempotencyKey: 'o_1' }),
      tx.select().from(table),
    ])
    expect(inserted).toEqual([{ id: 'o_1' }])
    expect(rows).toEqual([{ id: 'o_1' }])
    expect((await store.stream('orders').read({ after: offset - 1 })).events).toMatchObject([
      { data: 'o_1', offset },
    ])
  })

  it('Q3: stores nothing if an item throws while the list is built, or has `{ tx: false }`', async () => {
    const [stream, event] = [store.stream('unbuilt'), { type: 'a', data: 1 }]
    await stream.configure({})
    const unbuilt = store.batch((tx) => [
      stream.publish(event, { tx }),
      // its failure must not end the process
      stream.publish({ ...event, type: '' }, { tx }),
      tx.insert(table).values([]),
    ])
    await expect(unbuilt).rejects.toThrow('values()')
    const beside = store.batch(() => [stream.publish(event, { tx: false })])
    await expect(beside).rejects.toThrow('in a batch, pass `{ tx }`')
    expect((await stream.read()).events).toEqual([])
  })

  it('leaves nothing of any when one fails, whichever it is (Q3)', async () => {
    const count = (await store.stream('orders').read()).events.length
    const twice = store.batch((tx) => [
      store.stream('orders').publish({ type: 'order.created', data: 'o_2' }, { tx }),
      tx.insert(table).values({ id: 'o_2' }),
      tx.insert(table).values({ id: 'o_1' }),
      store.queue('mails').send({ data: 'o_2' }, { tx }),
    ])
    await expect(twice).rejects.toThrow()
    const invalid = store.batch((tx) => [
      tx.insert(table).values({ id: 'o_3' }),
      store.stream('orders').publish({ type: '', data: 1 }, { tx }),
    ])
    await expect(invalid).rejects.toMatchObject({ code: 'INVALID_INPUT' })
    expect(await stored()).toEqual(['o_1'])
    expect((await store.stream('orders').read()).events).toHaveLength(count)
    expect(await store.queue('mails').stats()).toBeUndefined()
  })

  it.each(writes.filter(({ single }) => !single))(
    'refuses $name, which takes several statements',
    async (write) => {
      await write.prepare?.(store)
      const refused = store.batch((tx) => [tx.insert(table).values({ id: 'o_4' }), write.run(store, tx)])
      await expect(refused).rejects.toMatchObject({ code: 'TRANSACTION_UNSUPPORTED' })
      expect(await stored()).toEqual(['o_1'])
    },
  )

  it.each(writes)('refuses $name without its tx, which would commit on its own', async (write) => {
    await write.prepare?.(store)
    const before = await write.look(store)
    const refused = store.batch((tx) => [
      tx.insert(table).values({ id: 'o_5' }),
      write.run(store, undefined as never),
    ])
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_INPUT', details: { field: 'tx' } })
    expect(await stored()).toEqual(['o_1'])
    expect(await write.look(store)).toEqual(before)
  })

  it('says what it wants when its calls are not returned', async () => {
    await expect(store.batch((() => {}) as never)).rejects.toMatchObject({ details: { field: 'batch' } })
  })

  it('of nothing, and of a write with nothing to do, is legal', async () => {
    expect(await store.batch(() => [])).toEqual([])
    expect(await store.batch((tx) => [store.queue('mails').ack([], { tx })])).toEqual([[]])
  })

  it('wakes readers after the commit', async () => {
    const subscription = store.stream('woken').consumer('c').subscribe()
    const first = subscription.next()
    if (capabilities.listen) await store.notifier.waitFor('listening')
    await store.batch((tx) => [store.stream('woken').publish({ type: 'a', data: 1 }, { tx })])
    expect((await first).value).toMatchObject({ data: 1 })
    await subscription.return?.()
  })

  afterAll(async () => {
    await store.db.drizzle.execute(sql`drop table if exists shop.orders`)
  })
})
