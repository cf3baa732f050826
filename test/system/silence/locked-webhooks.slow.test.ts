import { describe, expect, it } from 'vitest'
import { sleep } from '../../../src/base/ports/sleep.ts'
import { claimWebhooks } from '../../../src/webhooks/engine/claim/claim.ts'
import type { Declare } from '../../runtime/edge/support/driven-app.ts'
import { numbered } from '../../runtime/edge/support/use-platform.ts'
import type { OpenTransaction } from './support/contended-database.ts'
import { startsWithinMs } from './support/pairs.ts'
import { useStage, type Stage } from './support/stage.ts'
import { keyIds } from '../../support/encryption.ts'

const start = useStage()

async function lockWebhooks({ database }: Stage): Promise<OpenTransaction> {
  const open = await database.begin()
  await open.sql('select from millrace.webhooks for update')
  return open
}

async function holdHorizon({ database, store }: Stage): Promise<OpenTransaction> {
  const open = await database.begin()
  await store.stream('orders').publish({ type: 'made', data: -1 }, { tx: open.tx })
  return open
}

function publish({ store }: Stage, data: number, tenant?: string): Promise<unknown> {
  return store.stream('orders').publish({ type: 'made', data, tenant })
}

/** Nothing arrives while the transaction is open, and the next request comes soon after its rollback. */
async function expectAfterRollback(
  { platform }: Stage,
  open: OpenTransaction,
  openMs = 3_000,
): Promise<void> {
  const { length } = platform.endpoints.arrivals
  await platform.advance(openMs)
  const early = platform.endpoints.arrivals.slice(length)
  await open.end('rollback')
  expect(early).toEqual([])
  await platform.untilArrived(length + 1, startsWithinMs)
}

async function expectIdle({ platform }: Stage): Promise<void> {
  await platform.advance(130_000)
  const { length } = platform.statements
  await platform.advance(3_600_000)
  expect(platform.statements.slice(length)).toEqual([])
}

describe.each([
  ['a process', 'a', undefined],
  ['a process', "a tenant's", 'acme'],
  ['drains', 'a', undefined],
  ['drains', "a tenant's", 'acme'],
] as const)('with %s, %s webhook', (way, _, tenant) => {
  it('N6: gets its event after a long lock, which causes few statements and invocations', async () => {
    const stage = await start(way)
    const { platform } = stage
    await platform.webhook('shop', { tenant })
    const open = await lockWebhooks(stage)
    const before = { statements: platform.statements.length, processes: platform.processes.length }
    await publish(stage, 0, tenant)
    await expectAfterRollback(stage, open, 15_000)
    expect(platform.statements.length - before.statements).toBeLessThan(3 * 15)
    expect(platform.processes.length - before.processes).toBeLessThan(15)
    await expectIdle(stage)
  })

  it('N6: gets earlier events if it is locked right after it was created', async () => {
    const stage = await start(way)
    await publish(stage, 0, tenant)
    await stage.platform.advance(5_000)
    const { id } = await stage.unheard(() => stage.platform.webhook('shop', { tenant }))
    const open = await lockWebhooks(stage)
    await stage.platform.sql('select millrace.wake_webhook($1)', [id])
    if (way === 'drains') await stage.wake()
    await expectAfterRollback(stage, open)
  })

  it('N6: gets an event that a publisher held back, while it is busy with another key', async () => {
    const stage = await start(way)
    const { platform, store } = stage
    const hasArrived = (): boolean => platform.endpoints.arrivals.some(({ data }) => data === -2)
    platform.endpoints.answer = () => ({ afterMs: 500 })
    await platform.webhook('shop', { tenant })
    await store.stream('orders').publishMany(numbered(16, () => ({ type: 'made', key: 'busy', tenant })))
    await platform.untilArrived(1)
    const open = await holdHorizon(stage)
    await publish(stage, -2, tenant)
    await platform.advance(2_500)
    const isEarly = hasArrived()
    await open.end('rollback')
    expect(isEarly).toBe(false)
    await platform.time.until(hasArrived, startsWithinMs)
  })

  it('N6: gets a dead letter that was redriven while a seek waited for the webhook', async () => {
    const stage = await start(way)
    const { platform, store } = stage
    platform.endpoints.answer = (_arrival, attempt) => ({ status: attempt === 1 ? 500 : 200 })
    const { id } = await platform.webhook('shop', { tenant, maxAttempts: 1 })
    const { offset } = await store.stream('orders').publish({ type: 'made', data: 0, tenant })
    await platform.advance(5_000)
    const open = await stage.database.begin()
    await store.webhooks.redrive(id, { tx: open.tx })
    const seeking = store.webhooks.seek(id, { offset })
    await platform.advance(100)
    await open.end('commit')
    await seeking
    await platform.advance(startsWithinMs)
    expect(platform.endpoints.arrivals.map(({ status }) => status)).toEqual([500, 200])
  })
})

describe('a forwarder', () => {
  it('N6: finds a locked webhook that had work when it started', async () => {
    const stage = await start('a process')
    stage.platform.running[0]!.kill()
    await stage.platform.webhook('shop')
    await publish(stage, 0)
    const open = await lockWebhooks(stage)
    stage.platform.serve()
    await expectAfterRollback(stage, open)
  })

  it.each([undefined, 'acme'])(
    'N6: takes over from a worker that gives a webhook back, and dies before it looks again (tenant: %s)',
    async (tenant) => {
      const stage = await start('a process')
      const { platform } = stage
      const leaseMs = 30_000
      await stage.unheard(async () => {
        await platform.webhook('shop', { tenant })
        await publish(stage, 0, tenant)
        const claim = { token: crypto.randomUUID(), leaseMs, limit: 1, environment: null, keyIds }
        await claimWebhooks(platform.quietStore.db, { ...claim, scope: { streams: 'all' } })
      })
      await stage.wake()
      await platform.advance(2_000)
      await platform.sql(`delete from millrace.webhook_leases;
        update millrace.webhooks set lease_token = null, lease_until = null`)
      expect(platform.endpoints.arrivals).toEqual([])
      await platform.untilArrived(1, leaseMs)
    },
  )
})

it('N6: without a queue, a drain outwaits a short transaction that holds its event back', async () => {
  const stage = await start('drains', {}, { queue: undefined })
  await stage.platform.webhook('shop')
  await publish(stage, 0)
  await stage.platform.advance(5_000)
  const open = await holdHorizon(stage)
  await publish(stage, 1)
  await expectAfterRollback(stage, open, 1_000)
})

describe.each([
  ['locks its webhook', lockWebhooks],
  ['holds its event back', holdHorizon],
])('without a queue, a drain that looks for work after each of its jobs', (what, hold) => {
  async function startBusy(): Promise<[Stage, OpenTransaction]> {
    const app: Declare = (app) => {
      const child = app.job('child', {}, () => {})
      app.job('parent', {}, async ({ step }) => {
        await step.call('first', child, null)
        await step.call('second', child, null)
      })
    }
    const stage = await start('drains', {}, { app, queue: undefined })
    await stage.platform.webhook('shop')
    await publish(stage, 0)
    await stage.platform.advance(5_000)
    const open = await hold(stage)
    await stage.platform.quietStore.queue('parent').send({ data: null })
    await publish(stage, 1)
    return [stage, open]
  }

  it(`N6: outwaits a short transaction that ${what}`, async () => {
    const [stage, open] = await startBusy()
    await expectAfterRollback(stage, open, 1_000)
  })

  it(`doesn't stay for a long transaction that ${what}`, async () => {
    const [{ platform }, open] = await startBusy()
    await platform.advance(3_000)
    const { length } = platform.running
    await open.end('rollback')
    expect(length).toBe(0)
  })
})

it("N6: without a queue, a drain outwaits a short transaction that holds its job's event back, right after a long one", async () => {
  const app: Declare = (app) =>
    void app.job('late', {}, async () => {
      await sleep(platform.time.clock, 2_500)
      await app.store.stream('orders').publish({ type: 'made', data: 2 })
    })
  const stage = await start('drains', {}, { app, queue: undefined })
  const { platform } = stage
  await platform.webhook('shop')
  await publish(stage, 0)
  await platform.advance(5_000)
  const long = await holdHorizon(stage)
  await platform.quietStore.queue('late').send({ data: null })
  await publish(stage, 1)
  await platform.advance(2_450)
  const short = await holdHorizon(stage)
  await platform.advance(100)
  await long.end('rollback')
  await platform.advance(500)
  await short.end('rollback')
  await platform.advance(startsWithinMs)
  expect(platform.endpoints.arrivals.map(({ data }) => data)).toEqual([0, 1, 2])
})
