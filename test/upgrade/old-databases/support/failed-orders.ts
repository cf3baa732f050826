import { setTimeout } from 'node:timers/promises'
import type { App } from '../../../../src/app/entries/node-app.ts'

/**
 * Lets orders fail with their labels, closes some of them, and retries only the labels. Returns those that have then
 * shipped.
 */
export async function shipAfterRetry(app: App): Promise<string[]> {
  const printer = { isDown: true }
  const labels = new Set<number>()
  const shipped: string[] = []
  const payments = app.stream('payments')
  const label = app.job('label', { maxAttempts: 1 }, ({ id }) => {
    labels.add(id)
    if (printer.isDown) throw new Error('the printer is down')
  })
  const define = (name: string, options: object, wrap = (error: Error): Error => error) =>
    app.job(name, { maxAttempts: 1, ...options }, async ({ data, step }) => {
      await step.call('label', label, null).catch((error: Error) => Promise.reject(wrap(error)))
      await step.run('ship', () => void shipped.push(data as string))
    })
  const order = define('order', { cancelOn: payments.on('refunded') })
  const payout = define('payout', { atMostOnce: true })
  const importing = define('import', {}, ({ cause }) => new Error('Import failed', { cause }))
  await app.start()

  const runs: (() => Promise<{ state: string } | null | undefined>)[] = []
  async function send(job: typeof order, name: string, options: object = {}): Promise<number> {
    const { id } = await job.send(name, { key: name, tenant: name, ...options })
    runs.push(() => job.get(id))
    return id
  }
  async function untilEnded(): Promise<void> {
    for (const get of runs)
      while (!['succeeded', 'failed', 'cancelled'].includes((await get())!.state)) await setTimeout(20)
  }
  for (const name of ['open', 'refunded', 'left']) await send(order, name)
  await Promise.all([send(payout, 'at most once'), send(importing, 'wrapped')])
  await untilEnded()

  await order.cancelAll({ tenant: 'left' })
  // its end shows that the refund before its own was handled
  await send(order, 'delayed', { delayMs: 3_600_000 })
  for (const key of ['refunded', 'delayed'])
    await payments.publish({ type: 'refunded', key, tenant: key, data: null })
  await untilEnded()

  printer.isDown = false
  for (const id of labels) {
    await label.retry(id)
    runs.unshift(() => label.get(id))
  }
  await untilEnded()
  return shipped.toSorted()
}
