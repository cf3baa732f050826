import { describe, expect, it, onTestFinished } from 'vitest'
import { useLendingShop, ways } from '../steps/support/app-hosts.ts'
import { openLedger } from './support/ledger.ts'

const shop = useLendingShop()
const patiently = { maxAttempts: 1, backoff: { baseMs: 3_600_000 } }

describe.each(Object.entries(ways))('in %s', (_, work) => {
  it('C3: a retry tries now, stays blocked without a second alert, and goes on after a repair', async () => {
    let isRepaired = false
    let held: Promise<void> | undefined
    let release = (): void => {}
    async function before(): Promise<void> {
      await held
      if (!isRepaired) throw new Error('cannot book')
    }
    const { app, name, consumer, pay, info, batches, expectRows } = await openLedger(shop, {
      ...patiently,
      before,
    })
    const managed = async () => (await info()).managed!
    const isPaused = async () => Date.parse((await managed()).nextAttemptAt!) > Date.now() + 60_000
    expect(await consumer.retry()).toBe(false)
    await pay(1)
    await work(app)
    await expect.poll(isPaused).toBe(true)
    const { failure } = await managed()

    held = new Promise((resolve) => (release = resolve))
    onTestFinished(release)
    expect(await consumer.retry()).toBe(true)
    await expect.poll(() => batches).toEqual([[1], [1]])
    expect(await managed()).toMatchObject({ failure, nextAttemptAt: null })
    expect(await consumer.retry()).toBe(false)
    release()
    await expect.poll(isPaused).toBe(true)
    expect([(await managed()).failure, batches.length]).toEqual([{ ...failure, isBlocked: true }, 2])
    expect(
      await shop.query(`select from millrace.events where type = 'reader.behind' and key = '${name}'`),
    ).toHaveLength(1)

    isRepaired = true
    await shop.query(
      `delete from millrace.messages where queue_id = (select id from millrace.queues where name = '${name}.consumer')`,
    )
    expect(await consumer.retry()).toBe(true)
    await expectRows([1])
    await expect.poll(managed).toMatchObject({ failure: null, nextAttemptAt: null })
  })
})
