import { createRequire } from 'node:module'
import { describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import type { App } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { MillraceError } from '../../src/base/errors/millrace-error.ts'
import { orderOf } from '../../src/base/ports/stop-order.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { rich, spansOf } from '../../src/webhooks/chat/message.ts'
import { compiled } from '../support/compiled.ts'
import { createDrivenClock } from '../support/clock.ts'
import { useApps } from './support/apps.ts'
import type * as Copy from './support/second-copy.ts'

const other = createRequire(import.meta.url)(compiled('test/app/support/second-copy.ts')) as typeof Copy
const apps = useApps()

function otherApp(name: string): App {
  const app = other.defineApp({ name, log: silentLog })
  runtimeOf(app).setHost(() => ({ env: { DATABASE_URL: apps.url() } }))
  onTestFinished(() => app.close())
  return app
}

describe('with a second copy of the package', () => {
  it('its errors are instances of MillraceError, but not of a subclass', () => {
    class OwnError extends MillraceError {}
    expect(other.giveUp('no').constructor).not.toBe(MillraceError)
    expect(other.giveUp('no')).toBeInstanceOf(MillraceError)
    expect(other.giveUp('no')).not.toBeInstanceOf(OwnError)
    expect(new OwnError('GIVEN_UP', 'no')).toBeInstanceOf(OwnError)
    expect(new Error('no')).not.toBeInstanceOf(MillraceError)
  })

  it('R18: its errors end a run at once, or say when to try again', async () => {
    const app = apps.create({ name: 'errors' })
    const saved = JSON.stringify({ name: 'Error', message: 'declined', fields: {} })
    const errors = {
      givenUp: other.giveUp(new Error('declined')),
      causeOfStep: other.stepFailed('charge', 'declined', saved).cause,
      later: other.retryAfter(1),
    }
    const options = { input: z.enum(['givenUp', 'causeOfStep', 'later']), backoff: { baseMs: 600_000 } }
    const job = app.job('throws', options, ({ data, attempt }) => {
      if (attempt === 1) throw errors[data]
    })
    await app.start()
    for (const [data, state] of [
      ['givenUp', 'failed'],
      ['causeOfStep', 'failed'],
      ['later', 'succeeded'],
    ] as const) {
      const { id } = await job.send(data)
      await expect.poll(() => job.get(id)).toMatchObject({ state })
    }
  })

  it('R2, R3: a run starts for its stream, calls its job, and gets a signal from it', async () => {
    const [app, shared] = [apps.create({ name: 'shop' }), otherApp('billing')]
    const orders = shared.stream('orders', { events: { placed: z.number() } })
    const approvals = shared.stream('approvals', { events: { asked: z.number() } })
    const price = shared.job('price', { input: z.number() }, ({ data }) => data * 2)
    const order = app.job('order', { on: orders.on('placed') }, async ({ id, step }) => {
      const total = await step.call('price', price, 21)
      await step.transaction('ask', (tx) => approvals.publish({ type: 'asked', data: id }, { tx }))
      return [total, (await step.waitFor('approval'))?.value]
    })
    await shared.start()
    await app.start()
    await orders.publish({ type: 'placed', data: 1 })
    await expect.poll(async () => (await approvals.read()).events).toHaveLength(1)
    const id = (await approvals.read()).events[0]!.data
    await shared.store.transaction((tx) => order.signal(id, 'approval', 'yes', { tx }))
    await expect.poll(() => order.get(id)).toMatchObject({ state: 'succeeded', result: [42, 'yes'] })
  })

  it("Q3: a call that can't be part of its batch is refused", async () => {
    const db = other.createNodePostgresDb({ url: apps.url() })
    onTestFinished(() => db.close())
    const app = apps.create({ name: 'batches', db })
    const job = app.job('batched', {}, () => {})
    await expect(app.store.batch(() => [job.send(null)])).rejects.toMatchObject({ details: { field: 'tx' } })
    await expect(app.store.batch((tx) => [app.store.tenants.suspend('acme', { tx })])).rejects.toMatchObject({
      code: 'TRANSACTION_UNSUPPORTED',
    })
  })

  it('its rich texts keep their markup', () => {
    expect(spansOf(rich`${other.rich`**paid**`}`)).toEqual([{ text: 'paid', bold: true, url: null }])
  })

  it("its adapter's deadline applies to a worker", () => {
    const order = new other.StopOrder(createDrivenClock(), 1000)
    expect(orderOf(AbortSignal.abort(order))).toBe(order)
  })
})
