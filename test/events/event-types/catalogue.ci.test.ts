import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { append } from '../../postgres/contract/support/streams.ts'
import { describeOnEveryDriver } from '../../postgres/contract/drivers.ts'
import { spyOn } from '../../work/queues/spied-db.ts'

const withTotal = {
  schema: { type: 'object', properties: { total: { type: 'number' } }, required: ['total'] },
}
const created = (data: unknown) => ({ type: 'order.created', data })
const invalid = { code: 'EVENT_INVALID', status: 422 }

describeOnEveryDriver('event types', (given, { capabilities }) => {
  let store: Millrace
  beforeAll(() => {
    store = createMillrace({ db: given().db })
  })
  const stored = async (stream: string) => (await store.stream(stream).read()).events.map(({ data }) => data)

  it('are listed by name, replaced as a whole and removed', async () => {
    const { eventTypes } = store
    expect(await eventTypes.list('catalogue')).toEqual([])
    const fields = { ...withTotal, description: 'An order', example: { total: 1 }, version: '2' }
    const set = await eventTypes.set('catalogue', 'order.created', fields)
    expect(set).toEqual({
      type: 'order.created',
      ...fields,
      deprecated: false,
      onMismatch: 'refuse',
      updatedAt: expect.stringMatching(/^\d{4}-.*Z$/) as string,
    })
    const plain = await eventTypes.set('catalogue', 'order.cancelled', { deprecated: true })
    expect(plain).toMatchObject({
      description: '',
      schema: null,
      example: null,
      version: null,
      deprecated: true,
    })
    expect(await eventTypes.list('catalogue')).toEqual([plain, set])
    expect(await eventTypes.set('catalogue', 'order.created')).toMatchObject({ schema: null, version: null })
    await eventTypes.remove('catalogue', 'order.created')
    await expect(eventTypes.remove('catalogue', 'order.created')).rejects.toMatchObject({ code: 'NOT_FOUND' })
    expect((await eventTypes.list('catalogue')).map(({ type }) => type)).toEqual(['order.cancelled'])
  })

  it('are bounded in bytes, since every process that publishes keeps them', async () => {
    const large = { schema: { description: 'a'.repeat(65_000) }, example: 'a'.repeat(65_000) }
    const set = (index: number) => store.eventTypes.set('large', `type.${index}`, large)
    for (let index = 0; index < 32; index++) await set(index)
    await expect(set(32)).rejects.toMatchObject({ code: 'CONFLICT' })
    // what replaces itself takes no more room
    await set(31)
  })

  it('are refused where their patterns together would take too much memory of whoever publishes', async () => {
    const set = (type: string, pattern: string) =>
      store.eventTypes.set('patterns', type, { schema: { type: 'string', pattern } })
    for (let n = 0; n < 3; n++) await set(`t${n}`, 'a{48000}')
    await expect(set('t3', 'a{48000}')).rejects.toMatchObject({ code: 'CONFLICT' })
    await set('t0', '^[a-z]{1,64}$')
    await set('t3', 'a{48000}')
  })

  it('refuse an event that breaks its schema, and say where; nothing of the batch is stored', async () => {
    await store.eventTypes.set('strict', 'order.created', withTotal)
    const orders = store.stream('strict')
    const broken = orders.publishMany([
      created({ total: 1 }),
      { type: 'other', data: 1 },
      created({ total: '2' }),
    ])
    await expect(broken).rejects.toMatchObject({
      ...invalid,
      message: 'event 2, "order.created": the data at /total must be of type number',
      details: { index: 2, eventType: 'order.created', path: '/total' },
    })
    expect(await stored('strict')).toEqual([])
    await orders.publishMany([created({ total: 1 }), { type: 'other', data: 1 }])
    expect(await stored('strict')).toEqual([{ total: 1 }, 1])
  })

  it('let other work run while a costly batch is checked, and give no event more than its own share', async () => {
    const allOf = Array.from({ length: 1000 }, () => ({ type: 'array' }))
    await store.eventTypes.set('costly', 'order.created', { schema: { allOf } })
    const zeros = (length: number) => ({ type: 'order.created', dataText: `[${Array(length).fill(0)}]` })
    const others = Array.from({ length: 5000 }, () => ({ type: 'other', dataText: '1' }))
    const publish = (...events: typeof others) => publishEvents(given().db, 'costly', [...events, ...others])
    await expect(publish(zeros(6000))).rejects.toThrow('too large or too deep')
    const parse = vi.spyOn(JSON, 'parse')
    onTestFinished(() => parse.mockRestore())
    const event = zeros(2500)
    const checked = () => parse.mock.calls.filter(([text]) => text === event.dataText).length
    const inNextTurn = new Promise((resolve) => setImmediate(() => resolve(checked())))
    await publish(event, event, event)
    expect(checked() - Number(await inNextTurn)).toBe(2)
  })

  it('refuse data with a field that occurs twice, because receivers may read the one that was not checked', async () => {
    await store.eventTypes.set('twice', 'order.created', withTotal)
    const publish = (type: string) =>
      publishEvents(given().db, 'twice', [{ type, dataText: '{"total":"2","total":2}' }])
    await expect(publish('order.created')).rejects.toMatchObject({
      ...invalid,
      message: 'event 0, "order.created": the data at /total occurs twice',
    })
    await publish('other')
  })

  it('that only report a mismatch publish the event and log where it is', async () => {
    const lines: object[] = []
    const ports = createSystemPorts()
    const log = { ...ports.log, warn: (facts: object) => void lines.push(facts) }
    const talking = createMillrace({ db: given().db, ports: { ...ports, log } })
    await store.eventTypes.set('lenient', 'order.created', { ...withTotal, onMismatch: 'report' })
    await talking
      .stream('lenient')
      .publishMany([created({ total: 'secret' }), created({}), created({ total: 3 })])
    expect(await stored('lenient')).toHaveLength(3)
    expect(lines).toEqual([
      {
        stream: 'lenient',
        type: 'order.created',
        path: '/total',
        problem: 'must be of type number',
        more: 1,
      },
    ])
  })

  it('refuse a pattern instead of a type, because its schema would check nothing', async () => {
    await expect(store.eventTypes.set('refused', 'order.*', withTotal)).rejects.toMatchObject({
      code: 'INVALID_INPUT',
      message: 'type must be a single type, not a pattern',
    })
  })

  it('refuse a schema that is none, and an example that breaks it', async () => {
    const set = (fields: object) => store.eventTypes.set('refused', 'a', fields)
    await expect(set({ schema: { type: 'strnig' } })).rejects.toMatchObject({
      code: 'INVALID_INPUT',
      details: { field: 'schema/type' },
    })
    await expect(set({ ...withTotal, example: { total: '1' } })).rejects.toMatchObject({
      details: { field: 'example/total' },
    })
    await expect(set({ schema: { description: 'x'.repeat(70_000) } })).rejects.toMatchObject({
      details: { field: 'schema' },
    })
    expect(await store.eventTypes.list('refused')).toEqual([])
  })

  it('hold in a batch, which comes to nothing or is stored as a whole', async () => {
    await store.eventTypes.set('batched', 'order.created', withTotal)
    const batch = (data: unknown) =>
      store.batch((tx) => [
        store.queue('batched').send({ data }, { tx }),
        store.stream('batched').publish(created(data), { tx }),
      ])
    await expect(batch({ total: '1' })).rejects.toMatchObject(invalid)
    await batch({ total: 1 })
    await store.eventTypes.set('batched', 'order.created', { schema: { type: 'string' } })
    await batch('changed meanwhile')
    await expect(batch({ total: 2 })).rejects.toMatchObject(invalid)
    expect(await stored('batched')).toEqual([{ total: 1 }, 'changed meanwhile'])
    expect(await store.queue('batched').stats()).toMatchObject({ ready: 2 })
  })

  it('are not asked about an event that was published before under the same idempotency key', async () => {
    const publish = () => store.stream('repeated').publish(created('old'), { idempotencyKey: 'k' })
    const first = await publish()
    await store.eventTypes.set('repeated', 'order.created', withTotal)
    expect(await publish()).toEqual({ ...first, replayed: true })
    await expect(
      store.stream('repeated').publish(created('old'), { idempotencyKey: 'other' }),
    ).rejects.toMatchObject(invalid)
    expect(await stored('repeated')).toEqual(['old'])
  })

  it('cost a publish no statement: a process loads them when it learns that they have changed', async () => {
    const { db, calls } = spyOn(given().db)
    const another = createMillrace({ db })
    const cost = async (stream: string): Promise<number[]> => {
      const before = [calls('publish'), calls('other')]
      await another.stream(stream).publish(created({ total: 1 }))
      return [calls('publish') - before[0]!, calls('other') - before[1]!]
    }
    expect([await cost('free'), await cost('free')]).toEqual([
      [1, 0],
      [1, 0],
    ])
    await store.eventTypes.set('known', 'order.created', withTotal)
    expect([await cost('known'), await cost('known')]).toEqual([
      [2, 1],
      [1, 0],
    ])
  })

  it('do not concern what is appended by SQL', async () => {
    await store.eventTypes.set('raw', 'test', withTotal)
    await append(given().db, 'raw', { data: ['1'] })
    expect(await stored('raw')).toEqual([1])
  })

  it.runIf(capabilities.interactiveTx)(
    'hold in a transaction that goes on after a refusal, its own changes of them included',
    async () => {
      await store.transaction(async (tx) => {
        await store.eventTypes.set('own', 'order.created', withTotal, { tx })
        const orders = store.stream('own')
        await expect(orders.publish(created({}), { tx })).rejects.toMatchObject(invalid)
        await orders.publish(created({ total: 1 }), { tx })
        await store.eventTypes.remove('own', 'order.created', { tx })
        await orders.publish(created({}), { tx })
      })
      expect(await stored('own')).toEqual([{ total: 1 }, {}])
    },
  )

  it.runIf(capabilities.sessions)(
    'hold for every process as soon as they are set, whoever is publishing',
    async () => {
      const others: Db[] = [given().another(), given().another()]
      const stores = others.map((db) => createMillrace({ db }))
      const kinds = ['a', 'b'] as const
      let accepted = 0
      for (let round = 0; round < 10; round++) {
        const kind = kinds[round % 2]!
        // these may come before or after the change
        const meanwhile = stores.flatMap((one) =>
          kinds.map((data) =>
            one
              .stream('raced')
              .publish({ type: 'kind', data })
              .then(
                () => accepted++,
                () => {},
              ),
          ),
        )
        await store.eventTypes.set('raced', 'kind', { schema: { const: kind } })
        const after = await Promise.allSettled(
          stores.flatMap((one) => kinds.map((data) => one.stream('raced').publish({ type: 'kind', data }))),
        )
        accepted += 2
        expect(after.map(({ status }) => status === 'fulfilled')).toEqual(
          stores.flatMap(() => kinds.map((data) => data === kind)),
        )
        await Promise.all(meanwhile)
      }
      expect(await stored('raced')).toHaveLength(accepted)
      await Promise.all(stores.map((one) => one.close()))
    },
  )
})
