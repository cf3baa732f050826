// The shortcuts of a consumer that has much to do.
import { expect, it, onTestFinished, vi } from 'vitest'
import { silentLog, systemClock } from '../../../src/base/ports/system-ports.ts'
import { useLendingShop } from '../steps/support/app-hosts.ts'
import { openLedger, upTo } from './support/ledger.ts'

const shop = useLendingShop()

it('routes no events to a busy consumer, and needs no timer to begin again when it is done', async () => {
  const { setTimeout } = systemClock
  // without the look at a busy consumer that comes each second
  const timers = vi
    .spyOn(systemClock, 'setTimeout')
    .mockImplementation((fn, ms) => setTimeout(ms > 500 && ms <= 1_000 ? () => {} : fn, ms))
  onTestFinished(() => timers.mockRestore())
  let release = (): void => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const { app, name, batches, pay, expectRows } = await openLedger(shop, {
    before: () => released,
  })
  const own = `queue_id = (select id from millrace.queues where name = '${name}.consumer')`
  const messages = async () =>
    (await shop.query(`select from millrace.messages where ${own} and state <> 'done'`)).length
  const routed = async () =>
    Number((await shop.query(`select "offset" from millrace.job_triggers where ${own}`))[0]!.offset)
  await app.start()
  await pay(1)
  await expect.poll(() => batches.length).toBe(1)
  await pay(2)
  await expect.poll(messages).toBe(2)
  await shop.query(`update millrace.messages set sent_at = sent_at - interval '1 hour' where ${own}`)

  const offsets = new Set<number>()
  for (const amount of upTo(40).slice(2)) {
    await pay(amount)
    offsets.add(await routed())
  }
  release()
  expect(offsets.size).toBeLessThan(8)
  await expectRows(upTo(40))
  await expect.poll(messages).toBe(0)
  await pay(41)
  await expectRows(upTo(41))
})

it('C1: misses no event where a dense part of the stream ends in a long gap', async () => {
  const { app, stream, pay, expectRows } = await openLedger(shop, { batchSize: 3 })
  await pay(...upTo(6))
  await stream.publishMany(upTo(20).map(() => ({ type: 'refunded', data: 0 })))
  await pay(7)
  await app.start()
  await expectRows(upTo(7))
})

it('checks an event again whose data was changed after the app had checked it', async () => {
  const { app, consumer, pay, rows } = await openLedger(shop, { maxAttempts: 1, app: { log: silentLog } })
  const [, changed] = await pay(1, 2)
  await shop.query(`update millrace.events set data = '"two"' where "offset" = $1`, [changed])
  await app.start()
  await expect(consumer.reached(changed!)).rejects.toThrow('event "paid": data')
  expect(await rows()).toEqual([1])
})
