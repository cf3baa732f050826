// On Postgres, with real time. test/work/jobs/snooze.slow.test.ts has the cases that need driven time.
import { expect, it, onTestFinished, vi } from 'vitest'
import { snooze, type AppOptions } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { stoppedClock } from '../../support/stopped-clock.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { ended, uniqueName, useShop, ways } from './support/app-hosts.ts'

const shop = useShop()

function open(options: AppOptions = {}) {
  const complain = vi.fn<(facts: object, text: string) => void>()
  const app = shop.create({ ...options, log: { ...silentLog, warn: complain, error: complain } })
  return { app, failures: () => complain.mock.calls.filter(([, text]) => text.includes('failed')) }
}

/** Snoozes twice, and then returns the attempts that it has seen. */
function twice(): (context: { attempt: number }) => number[] {
  const attempts: number[] = []
  return ({ attempt }) => {
    if (attempts.push(attempt) <= 2) throw snooze(5)
    return attempts
  }
}

describeInTurns(Object.entries(ways), 'in %s', ([, start], it) => {
  it('R29, R19: a step, a transaction and the handler start again, and withdraw their chunks', async () => {
    const { app, failures } = open()
    const [inStep, inTransaction, inHandler] = [twice(), twice(), twice()]
    const job = app.job(uniqueName(), { maxAttempts: 1 }, async ({ step, emit, attempt }) => {
      const first = await step.run('poll', (context) => emit('of the step').then(() => inStep(context)))
      const second = await step.transaction('write', async (_, context) => inTransaction(context))
      await emit('of the handler')
      return [...first, ...second, ...inHandler({ attempt })]
    })
    await start(app)
    const { id } = await job.send()

    expect(await ended(job, id)).toMatchObject({ result: Array.from({ length: 9 }, () => 1) })
    const chunks: unknown[] = []
    for await (const part of job.output(id)) if (part.type === 'chunk') chunks.push(part.value)
    expect(chunks).toEqual(['of the step', 'of the handler'])
    expect(failures()).toEqual([])
  })

  it('R29: around can snooze before it calls next', async () => {
    const gates = { handler: twice(), step: twice() }
    const { app } = open({
      around(attempt, next) {
        gates[attempt.step === null ? 'handler' : 'step'](attempt)
        return next()
      },
    })
    const job = app.job(uniqueName(), { atMostOnce: true }, ({ step }) => step.run('pay', () => 'paid'))
    await start(app)
    expect(await ended(job, (await job.send()).id)).toMatchObject({ result: 'paid' })
  })

  it('R29: a run that was replaced while it ran does not keep its key for the snooze', async () => {
    const { app } = open()
    const options = { key: 'a', dedupeKey: 'a', dedupeMode: 'replace' } as const
    let onReplaced: (id: number) => void
    const replaced = new Promise<number>((resolve) => (onReplaced = resolve))
    const job = app.job<string>(uniqueName(), {}, async ({ data }): Promise<void> => {
      if (data === 'new') return
      onReplaced((await job.send('new', options)).id)
      throw snooze(3_600_000)
    })
    await start(app)
    const { id } = await job.send('old', options)
    expect(await ended(job, await replaced)).toMatchObject({ state: 'succeeded' })
    expect(await ended(job, id)).toMatchObject({ state: 'cancelled' })
  })

  it('R29, C3: a consumer that snoozes after failures is no longer failing', async () => {
    const { app } = open()
    const [name, stream] = [uniqueName(), app.stream(uniqueName())]
    const errors = [new Error('broken'), new Error('broken'), snooze(5), snooze(3_600_000)]
    app.consumer(name, { on: stream.on('placed'), backoff: { baseMs: 1, maxMs: 1 } }, () => {
      throw errors.shift()
    })
    await start(app)
    await stream.publish({ type: 'placed', data: {} })
    const snoozed = `select t.failure from millrace.job_triggers t join millrace.messages m using (queue_id)
      where t.consumer = $1 and m.due_at > now() + interval '50 minutes'`
    await expect.poll(() => shop.query(snoozed, [name])).toHaveLength(1)
    expect(await shop.query(snoozed, [name])).toEqual([{ failure: null }])
  })
})

it('R29, R23: a snooze holds if a stop has cut off its step or handler', async () => {
  const { app } = open()
  let running = 0
  async function poll({ signal }: { signal: AbortSignal }): Promise<void> {
    running++
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
    throw snooze(3_600_000)
  }
  const jobs = [false, true].map((atMostOnce) =>
    app.job<boolean>(uniqueName(), { atMostOnce }, (run) =>
      run.data ? run.step.run('poll', poll) : poll(run),
    ),
  )
  await app.start()
  const sent = await Promise.all(jobs.flatMap((job) => [job.send(false), job.send(true)]))
  await expect.poll(() => running).toBe(4)
  // otherwise, a slow machine could use up the second in which a stop saves outcomes
  const { clock } = runtimeOf(app).ports
  const real = { ...clock }
  const stoppedAt = clock.now()
  Object.assign(clock, stoppedClock(real), { now: () => stoppedAt })
  await app.close({ graceMs: 0 }).finally(() => Object.assign(clock, real))

  const runs = `select error, due_at > now() + interval '50 minutes' as waits from millrace.job_runs where id = any($1)`
  expect(await shop.query(runs, [sent.map(({ id }) => id)])).toEqual(
    sent.map(() => ({ error: null, waits: true })),
  )
})

it('R29, Q8: a step that snoozes does not forgive the crashes of a parallel step', async () => {
  const { app } = open()
  const stored = `select m.lapses from millrace.messages m join millrace.steps s on s.run_id = m.id where m.id = $1`
  const job = app.job(uniqueName(), {}, async ({ step, id }): Promise<unknown> => {
    step.run('poll', () => Promise.reject(snooze(3_600_000))).catch(() => {})
    return step.run('suspect', async () => {
      await vi.waitUntil(async () => (await shop.query(stored, [id])).length > 0, 30_000)
      return shop.query(stored, [id])
    })
  })
  const { id } = await job.send()
  // as after a crash: without this count, each of them would be free
  await shop.query('update millrace.messages set lapses = 1 where id = $1', [id])
  await app.start()
  expect(await ended(job, id)).toMatchObject({ result: [{ lapses: 1 }] })
})

it('R29, Q8: an attempt that ends with the snooze of a step forgives earlier crashes', async () => {
  const { app } = open()
  const job = app.job(uniqueName(), {}, ({ step }) =>
    step.run('poll', () => Promise.reject(snooze(3_600_000))),
  )
  const { id } = await job.send()
  await shop.query('update millrace.messages set lapses = 2 where id = $1', [id])
  await app.start()
  await expect
    .poll(() => shop.query('select state, lapses from millrace.messages where id = $1', [id]))
    .toEqual([{ state: 'delayed', lapses: null }])
})

it('R29: a handler of queue.work can snooze on its last attempt', async () => {
  const { app, failures } = open()
  await app.start()
  const queue = app.store.queue(uniqueName())
  const poll = twice()
  let attempts: number[] | undefined
  const worker = queue.work((message) => void (attempts = poll(message)))
  onTestFinished(() => worker.stop())
  await queue.send({ data: null, maxAttempts: 1 })
  await expect.poll(() => attempts).toEqual([1, 1, 1])
  expect(failures()).toEqual([])
})
