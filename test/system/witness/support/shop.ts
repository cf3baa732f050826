import { days, giveUp } from '../../../../src/app/entries/node-app.ts'
import type { Declare } from '../../../runtime/edge/support/driven-app.ts'

/** Something that a webhook, a job or a consumer did for an event. */
export interface Effect {
  reader: string
  /** The event's number. */
  n: number
  at: number
}

/** The data of an event. */
export interface Order {
  n: number
  x?: string
}

/** The witness's job sleeps so long between its steps. */
export const napMs = 300

/** Each customer has a job on the stream `orders`. The troubled one also has a consumer, and a job that its job calls. */
export function declareShop(note: (reader: string, n: number) => void): Declare {
  return (app) => {
    const orders = app.stream('orders', { retention: { ageMs: days(30) } })
    const retainFinishedMs = 5_000
    const backoff = { baseMs: 1_000 }

    app.job('witness-job', { on: orders.on('witness'), retainFinishedMs }, async ({ data, step }) => {
      const { n } = data as Order
      await step.run('first', () => note('witness-first-step', n))
      await step.sleep('nap', napMs)
      await step.run('second', () => note('witness-second-step', n))
      note('witness-job', n)
    })

    const limits = { concurrency: 1, rateLimit: 100, keyRateLimit: { starts: 100, perMs: 1_000 } }
    const child = app.job('troubled-child', { retainFinishedMs, ...limits }, () => 'done')
    app.job(
      'troubled-job',
      { on: orders.on('troubled'), retainFinishedMs, backoff, maxAttempts: 20 },
      async ({ data, step, attempt, log }) => {
        const { n, x } = data as Order
        log.info('started')
        await step.run('first', () => x?.slice(0, 100_000))
        await step.run('send', () =>
          child.send(undefined, { tenant: 'troubled', key: 'one', dedupeKey: `${n}` }),
        )
        if (n % 4 === 1 && attempt === 1) throw new Error('not yet')
        if (n % 4 === 2) await step.sleep('nap', napMs)
        if (n % 4 === 3) await step.callMany('children', child, [undefined])
        note('troubled-job', n)
        if (n % 4 === 0) throw giveUp('never')
      },
    )
    app.consumer('troubled-consumer', { on: orders.on('troubled'), backoff }, ({ events }) => {
      for (const { data } of events) note('troubled-consumer', (data as Order).n)
    })
    // without a reader, no alert about jobs is published
    app.job('page', { on: app.alerts.on('job.failed') }, () => {})
  }
}
