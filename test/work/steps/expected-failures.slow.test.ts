// What the log and `around` say of attempts that end as the app has intended.
import pg from 'pg'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { retryAfter, type AppOptions } from '../../../src/app/entries/node-app.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { ended, uniqueName, useShop, ways } from './support/app-hosts.ts'
import { createStop } from './support/manual-job.ts'

const shop = useShop()

describe.each(Object.entries(ways))('in %s', (_, start) => {
  function open(options: AppOptions = {}, error = silentLog.error) {
    const warn = vi.fn<(facts: object, text: string) => void>()
    const app = shop.create({ ...options, log: { ...silentLog, warn, error } })
    const logged = (text: string): object[] =>
      warn.mock.calls.filter((call) => call[1] === text).map(([facts]) => facts)
    return { app, logged }
  }

  it('R18: retryAfter is logged without a stack, except at the last attempt', async () => {
    const { app, logged } = open()
    const job = app.job(uniqueName(), { maxAttempts: 2 }, ({ step, attempt }) => {
      if (attempt === 1) throw retryAfter(2, 'busy')
      return step.run('ask', () => Promise.reject(retryAfter(1, 'rate limited')))
    })
    await start(app)
    await ended(job, (await job.send()).id)

    const [[handler], [first, last]] = [logged('The handler of a run failed'), logged('A step failed')]
    expect(handler).toMatchObject({ error: expect.stringContaining('busy'), retryInMs: 2 })
    expect(first).toMatchObject({ error: expect.stringContaining('rate limited'), retryInMs: 1 })
    expect({ ...handler, ...first }).not.toHaveProperty('err')
    expect(last).toMatchObject({ attempt: 2, err: { code: 'RETRY_AFTER' } })
  })

  it('names the job, run, attempt, step and tenant of a failure, beside the queue and the message', async () => {
    const error = vi.fn<(facts: object, text: string) => void>()
    const { app, logged } = open({}, error)
    const job = app.job(uniqueName(), { backoff: { baseMs: 0 } }, async ({ step, attempt }) => {
      if (attempt === 1) throw new Error('not yet')
      await step.run('charge', () => Promise.reject(new Error('declined')), { maxAttempts: 1 })
    })
    await start(app)
    const { id } = await job.send(null, { tenant: 'acme' })
    await ended(job, id)

    const facts = { job: job.name, run: id, tenant: 'acme', attempt: 1 }
    expect(logged('The handler of a run failed')).toMatchObject([{ ...facts, queue: job.name, message: id }])
    expect(logged('A step failed')).toMatchObject([{ ...facts, step: 'charge' }])
    expect(error.mock.calls).toMatchObject([
      [{ ...facts, attempt: expect.any(Number), step: 'charge' }, 'A run has failed'],
    ])
  })

  it.each(['our', 'their'])(
    'a run that is cancelled in %s transaction is interrupted, and no failure',
    async (whose) => {
      const interruptions: boolean[] = []
      const { app, logged } = open({
        around: (attempt, next) =>
          next().catch((error: unknown) => {
            if (attempt.step !== null) interruptions.push(attempt.isInterrupted)
            throw error
          }),
      })
      const pool = new pg.Pool({ connectionString: shop.url() }).on('error', () => {})
      onTestFinished(() => pool.end())
      const stop = createStop()
      const work = (): Promise<unknown> => stop.here()
      const job = app.job(uniqueName(), {}, ({ step }) =>
        whose === 'our' ? step.transaction('save', work) : step.transaction('save', pool, work),
      )
      await start(app)
      const { id } = await job.send()
      await stop.reached
      await job.cancel(id)
      stop.goOn()

      await expect.poll(() => interruptions).toEqual([true])
      expect(logged('A step failed')).toEqual([])
    },
  )
})
