import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { listAttempts } from '../../../src/webhooks/registry/log/list-attempts.ts'
import { countDeliveries } from '../../../src/webhooks/registry/log/delivery-counts.ts'
import { getDelivery, listDeliveries } from '../../../src/webhooks/registry/log/list-deliveries.ts'
import { listEventDeliveries } from '../../../src/webhooks/registry/log/list-event-deliveries.ts'
import { retryDelivery } from '../../../src/webhooks/registry/redrive.ts'
import { seekWebhook } from '../../../src/webhooks/registry/seek-webhook.ts'
import { updateWebhook } from '../../../src/webhooks/registry/update-webhook.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { readsOf } from '../../support/reads-of.ts'
import { createGate } from '../../support/receiver.ts'
import { createWorld, type World } from './support/world.ts'

describe('the log of a webhook', () => {
  let world: World
  beforeEach(async () => {
    world = await createWorld()
  })
  afterEach(() => world.close())

  const publish = async (...types: string[]): Promise<number[]> =>
    (
      await publishEvents(
        world.db,
        'orders',
        types.map((type) => ({ type, dataText: '1' })),
      )
    ).offsets

  const statesOf = async (id: string): Promise<Record<number, string>> => {
    const { deliveries } = await listDeliveries(world.db, id, { limit: 100 })
    return Object.fromEntries(deliveries.map(({ offset, state }) => [offset, state]))
  }

  const reached = (id: string, offset: number) =>
    world.until(
      `select 1 from millrace.webhooks where id = '${id}' and "offset" >= ${offset}`,
      (rows) => rows.length > 0,
    )

  it('has every event: delivered, dead, or skipped since it came too early or is none that was asked for', async () => {
    const [early = 0] = await publish('a')
    const { id } = await world.webhook({ from: 'now', types: ['a', 'bad'], maxAttempts: 1, ordering: 'none' })
    world.receiver.answer(({ body }) => ({ status: String(body).includes('"bad"') ? 500 : 200 }))
    const offsets = await publish('a', 'b', 'bad', 'a')
    world.start()
    await reached(id, offsets[3]!)
    const fates = ['delivered', 'skipped', 'dead', 'delivered']
    const expected = Object.fromEntries(offsets.map((offset, at) => [offset, fates[at]]))
    expect(await statesOf(id)).toEqual({ [early]: 'skipped', ...expected })
    const { deliveries } = await listEventDeliveries(world.db, 'orders', offsets[2]!)
    expect(deliveries).toMatchObject([
      { webhookId: id, state: 'dead', trouble: { attempts: 1, status: 500 } },
    ])
  })

  it('counts what was delivered, at once or by a retry, and what failed, for each step of time', async () => {
    const { id } = await world.webhook({ scheduleMs: [0, 50] })
    let failures = 2
    world.receiver.answer(() => ({ status: failures-- > 0 ? 500 : 200 }))
    const offsets = await publish('a', 'b', 'c', 'd', 'e')
    world.start()
    await reached(id, offsets[4]!)
    await world.until('select 1 from millrace.deliveries', (rows) => rows.length === 0)
    const steps = { fromMs: Date.now() - 3_600_000, stepMs: 1_800_000, steps: 4 }
    const { delivered, failed } = await countDeliveries(world.db, steps)
    const total = (counts: readonly number[]): number => counts.reduce((sum, one) => sum + one, 0)
    expect([total(delivered), total(failed)]).toEqual([5, 2])
  })

  it('sends an event again that was delivered, once and with the same id, and never one that was not asked for', async () => {
    const { id } = await world.webhook({ types: ['a'] })
    const [sent = 0, skipped = 0] = await publish('a', 'b')
    world.start()
    await reached(id, skipped)
    await retryDelivery(world.db, id, sent)
    await world.receiver.waitFor(2)
    const [first, again] = world.receiver.requests
    expect(again).toMatchObject({
      body: first!.body,
      headers: { 'webhook-id': first!.headers['webhook-id'] },
    })
    await world.until('select 1 from millrace.deliveries', (rows) => rows.length === 0)
    expect(await getDelivery(world.db, id, sent)).toMatchObject({ state: 'delivered', dataText: '1' })
    await expect(retryDelivery(world.db, id, skipped)).rejects.toMatchObject({ code: 'CONFLICT' })
    await expect(retryDelivery(world.db, id, 1e9)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  it('remembers what was asked for at the time, and what the webhook was moved past', async () => {
    const { id } = await world.webhook({ types: ['a'] })
    const before = await publish('a', 'b')
    world.start()
    await reached(id, before[1]!)
    await updateWebhook(world.db, id, { types: ['b'] }, { policy: {} })
    const after = await publish('a', 'b')
    await reached(id, after[1]!)
    const known = {
      [before[0]!]: 'delivered',
      [before[1]!]: 'skipped',
      [after[0]!]: 'skipped',
      [after[1]!]: 'delivered',
    }
    expect(await statesOf(id)).toEqual(known)
    await world.sql(`update millrace.webhooks set state = 'paused'`)
    const [passed = 0, waiting = 0] = await publish('b', 'b')
    await seekWebhook(world.db, id, { offset: passed })
    expect(await statesOf(id)).toEqual({ ...known, [passed]: 'skipped', [waiting]: 'waiting' })
    await seekWebhook(world.db, id, { offset: before[1]! })
    expect(await statesOf(id)).toEqual({
      ...known,
      [after[1]!]: 'waiting',
      [passed]: 'waiting',
      [waiting]: 'waiting',
    })
  })

  it('remembers the last hundred changes, and takes those before them for the first one', async () => {
    const { id } = await world.webhook({ types: ['first'] })
    const offsets = await publish(...Array.from({ length: 130 }, (_, n) => `t${n}`))
    for (const [n, offset] of offsets.entries()) {
      await world.sql('update millrace.webhooks set "offset" = $1', [offset - 1])
      if (n % 2 === 0) await updateWebhook(world.db, id, { types: [`t${n}`] }, { policy: {} })
      else await seekWebhook(world.db, id, { offset })
    }
    const spans = await world.sql('select after from millrace.webhook_spans order by after')
    expect(spans.length).toBeLessThanOrEqual(101)
    expect(spans[0]).toEqual({ after: '0' })
    const states = await statesOf(id)
    expect([states[offsets[128]!], states[offsets[129]!]]).toEqual(['delivered', 'skipped'])
  })

  it('looks into the data where a filter did, a bounded amount for a page', async () => {
    const filter = { data: { status: ['paid'] } }
    const { id } = await world.webhook({ filter, ordering: 'none' })
    // as random digits, which take the room that they have
    const long = () => Array.from({ length: 50_000 }, () => Math.random()).join('')
    const events = Array.from({ length: 6 }, (_, n) => ({
      type: 'a',
      dataText: JSON.stringify({ status: n % 2 === 0 ? 'paid' : 'open', long: long() }),
    }))
    const { offsets } = await publishEvents(world.db, 'orders', events)
    world.start()
    await reached(id, offsets[5]!)
    expect(world.receiver.requests).toHaveLength(3)
    const found: [number, string][] = []
    let pages = 0
    for (let cursor: number | null | undefined; cursor !== null; pages++) {
      const page = await listDeliveries(world.db, id, { cursor })
      found.push(...page.deliveries.map(({ offset, state }): [number, string] => [offset, state]))
      cursor = page.next
    }
    expect(pages).toBeGreaterThan(1)
    const fates = offsets.map((offset, n) => [offset, n % 2 === 0 ? 'delivered' : 'skipped'])
    expect(found).toEqual(fates.toReversed())
    const [, open = 0] = offsets
    expect((await listEventDeliveries(world.db, 'orders', open)).deliveries).toMatchObject([
      { state: 'skipped' },
    ])
    await updateWebhook(world.db, id, { filter: null }, { policy: {} })
    expect(await getDelivery(world.db, id, open)).toMatchObject({ state: 'skipped' })
  })

  it('only reads as far back as a page needs, also if the portal hides events', async () => {
    const { id } = await world.webhook({ types: ['a'] })
    // Postgres would read all of a small table
    await world.sql(`insert into millrace.events (stream_id, "offset", type, data, published_at)
      select stream_id, nextval('millrace.event_offset'), 'a', '1', now() from millrace.webhooks, generate_series(1, 20000)`)
    const shown = await publish('a', 'a')
    const page = async (db = world.db) => {
      const { deliveries, next } = await listDeliveries(db, id, { limit: 2 }, { isPortal: true })
      expect([deliveries.map(({ offset }) => offset), next]).toEqual([shown.toReversed(), shown[0]])
    }
    await world.sql('analyze')
    await page()
    expect((await readsOf(world.db, page)).entries).toBeLessThan(200)
    // these leave exactly a page among the newest events, and then nothing
    for (const hidden of [10, 900]) {
      await publish(...Array<string>(hidden).fill('b'))
      await page()
    }
  })

  it('knows what has passed an event that hangs', async () => {
    const { id } = await world.webhook({ ordering: 'none' })
    const [hung = 0, ...others] = await publish('hang', 'a')
    const gate = createGate()
    world.receiver.answer(({ body }) => (String(body).includes('hang') ? { until: gate.opened } : {}))
    world.start()
    await world.until(
      'select 1 from millrace.webhooks where settled is not null',
      (rows) => rows.length === 1,
    )
    expect(await statesOf(id)).toEqual({ [hung]: 'waiting', [others[0]!]: 'delivered' })
    gate.open()
  })

  it('has each attempt with status, duration and time; successes too', async () => {
    const { id } = await world.webhook({ scheduleMs: [0, 10], ordering: 'none' })
    world.receiver.answerNext({ status: 500 }, { status: 202 })
    world.receiver.answer({ status: 201 })
    const [first = 0] = await publish('a')
    const begun = Date.now()
    world.start()
    await world.until('select 1 from millrace.attempts', (rows) => rows.length === 2)
    const [second = 0] = await publish('a')
    await world.until(
      'select 1 from millrace.delivery_receipts where attempt is null',
      (rows) => rows.length === 1,
    )
    const { attempts } = await listAttempts(world.db, id)
    expect(attempts).toMatchObject([
      { offset: second, attempt: 1, outcome: 'delivered', status: 201, error: null, answer: null },
      { offset: first, attempt: 2, outcome: 'delivered', status: 202 },
      { offset: first, attempt: 1, outcome: 'retry', status: 500, error: expect.stringContaining('500') },
    ])
    for (const { at, durationMs } of attempts) {
      expect(Math.abs(Date.parse(at) - begun)).toBeLessThan(20_000)
      expect(durationMs).toBeGreaterThanOrEqual(0)
    }
  })

  it('tells a tenant nothing of the events of others', async () => {
    const { id } = await world.webhook({ tenant: 'acme' })
    await world.webhook()
    const events = ['acme', 'globex'].map((tenant) => ({ type: 'a', dataText: '1', tenant }))
    const [own = 0, other = 0] = (await publishEvents(world.db, 'orders', events)).offsets
    expect(await statesOf(id)).toEqual({ [own]: 'waiting' })
    await expect(getDelivery(world.db, id, other)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    const seen = await listEventDeliveries(world.db, 'orders', own, { tenant: 'acme' })
    expect(seen.deliveries.map(({ webhookId }) => webhookId)).toEqual([id])
    expect((await listEventDeliveries(world.db, 'orders', own)).deliveries).toHaveLength(2)
    const theirs = listEventDeliveries(world.db, 'orders', other, { tenant: 'acme' })
    await expect(theirs).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })
})
