import { z } from 'zod'
import { giveUp, type App } from '../../../src/app/entries/node-app.ts'

/** What a test can change about a shop's jobs. */
export interface Shop {
  isDown: boolean
}

function chargeCard(order: number): never {
  throw giveUp(`the bank refused order ${order}: <img src=x onerror="alert(1)">`)
}

/** Declares `charge`, which fails for good while the shop is down, `receipt`, which retries, and `report`, which logs and emits. */
export function declareShop(app: App, shop: Shop) {
  const input = z.object({ order: z.number() })
  const events = app.stream('events', { events: { 'order.placed': input, 'order.cancelled': input } })
  const charge = app.job('charge', { input, localConcurrency: 100 }, ({ data }) =>
    shop.isDown ? chargeCard(data.order) : 'charged',
  )
  app.job(
    'receipt',
    {
      on: events.on('order.placed'),
      cancelOn: events.on('order.cancelled'),
      rateLimit: { starts: 20, perMs: 5_400_000 },
      finishWithinMs: 172_800_000,
      backoff: { baseMs: 3_600_000, maxMs: 3_600_000 },
    },
    ({ data, step }) =>
      step.run('send', () => Promise.reject(new Error(`no address for order ${data.order}`))),
  )
  const page = app.job('page', { input: z.number() }, ({ data }) => {
    if (data === 2) throw giveUp('page 2 is empty')
  })
  const report = app.job('report', {}, async ({ step, log, emit }) => {
    log.info('<b>started</b>')
    await step.callMany('pages', page, [0, 1, 2], { allSettled: true })
    await step.run('begin', () => emit('<i>Sales</i>'))
    await step.waitFor('go', { timeoutMs: 3_600_000 })
    await step.run('end', () => emit(' grew'))
    log.warn({ pages: 3 }, 'finished')
  })
  const limit = app.limit('mail', { concurrency: 20, keyRateLimit: { starts: 1, perMs: 86_400_000 } })
  const [welcome, digest] = [app.job('welcome', { limit }, () => {}), app.job('digest', { limit }, () => {})]
  return { events, charge, report, welcome, digest }
}
