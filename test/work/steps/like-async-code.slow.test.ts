import { AsyncLocalStorage } from 'node:async_hooks'
import { sql } from 'drizzle-orm'
import { expect, it, vi } from 'vitest'
import { z } from 'zod'
import {
  defineApp,
  giveUp,
  type AppOptions,
  type Attempt,
  type Step,
} from '../../../src/app/entries/node-app.ts'
import { forgottenWaits } from '../../../src/admin/findings/wait-findings.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { readStepsText } from '../../../src/server/http/job-lists/run-details.ts'
import { createTurns } from '../../../src/base/ports/in-turn.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import { broken, createStop, day } from './support/manual-job.ts'
import { uniqueName } from './support/app-hosts.ts'
import { describeBothWays } from './support/both-ways.ts'

const customer = new AsyncLocalStorage<string>()
const atOnce = { backoff: { baseMs: 0 } }
const once = { maxAttempts: 1 }

function declined(): never {
  const fields = { name: 'CardError', code: 'card_declined', status: 402, meta: { tries: [1] } }
  throw Object.assign(new Error('declined', { cause: new RangeError('no funds') }), fields)
}

const range = (length: number): number[] => Array.from({ length }, (_, n) => n)

describeBothWays((open, it) => {
  it('R11: retried steps, undo steps and the schemas of calls have the context of their branch', async () => {
    const { app, start, until } = open()
    const echo = app.job(
      uniqueName(),
      { input: z.null().transform(() => customer.getStore()) },
      ({ data }) => data,
    )
    const slow = createStop()
    const job = app.job(uniqueName(), atOnce, async ({ step }) => {
      // keeps the run in its worker, so that the retries start without a replay
      void step.run('slow', slow.here)
      const branch = async (name: string): Promise<unknown[]> => [
        await step.run(`retried ${name}`, ({ attempt }) => (attempt < 3 ? broken() : customer.getStore())),
        await step
          .run(`fails ${name}`, broken, once)
          .catch(() => step.transaction(`undo ${name}`, () => customer.getStore())),
      ]
      const names = range(8).map((n) => `c${n}`)
      const seen = await Promise.all(names.map((name) => customer.run(name, branch, name)))
      slow.goOn()
      return [
        seen,
        await Promise.all(names.map((name) => customer.run(name, () => step.call(name, echo, null)))),
      ]
    })
    await start()
    const names = range(8).map((n) => `c${n}`)
    expect((await until(job, await job.send())).result).toEqual([names.map((name) => [name, name]), names])
  })

  it.inEveryWay('R11: a job has neither the context of its sender nor that of the start', async () => {
    const { app, way, start, until } = open()
    const seen = (): string => customer.getStore() ?? 'none'
    const second = app.job(uniqueName(), {}, seen)
    const job = app.job(uniqueName(), {}, async ({ step }) => [
      seen(),
      await customer.run('step', () => step.run('send', () => second.send())),
    ])
    // what is around a platform's cron handler stays
    await (way === 'drains' ? start() : customer.run('start', start))
    const { result } = await until(job, await customer.run('sender', () => job.send()))
    const [own, sent] = result as [string, { id: number }]
    expect([own, (await until(second, sent)).result]).toEqual(['none', 'none'])
  })

  it('R12: a failed step has the same cause each time, which its caller gets too, and the API does not show', async () => {
    const { app, start, until } = open()
    const seen: Error[][] = []
    const inStep = app.job(uniqueName(), {}, ({ step }) => step.run('charge', declined, once))
    const outside = app.job(uniqueName(), once, declined)
    const job = app.job(uniqueName(), {}, async ({ step }) => {
      const causeOf = (error: unknown): Error => (error as Error).cause as Error
      seen.push(
        await Promise.all([
          step.run('charge', declined, once).then(broken, causeOf),
          step.call('in a step', inStep, null).then(broken, causeOf),
          step.call('outside', outside, null).then(broken, causeOf),
        ]),
      )
      await step.sleep('replay', 0)
    })
    await start()
    const { id } = await until(job, await job.send())
    expect(seen).toHaveLength(2)
    for (const cause of seen.flat()) {
      expect(cause).toBeInstanceOf(Error)
      expect([cause.name, cause.message, { ...cause }, String(cause.cause)]).toEqual([
        ...['CardError', 'declined'],
        { code: 'card_declined', status: 402, meta: { tries: [1] } },
        'RangeError: no funds',
      ])
      expect(cause.stack).toContain('at declined')
    }
    expect(seen[1]!.map(({ stack }) => stack)).toEqual(seen[0]!.map(({ stack }) => stack))
    expect(await readStepsText(app.store.db, id)).not.toContain('CardError')
  })

  it('R12: a final failure stays final however the code wraps it, and other errors are retried', async () => {
    const { app, start, until } = open()
    const throwing = (make: (error: Error) => unknown) => (failing: Promise<unknown>) =>
      failing.catch((error: Error) => Promise.reject(make(error)))
    const wraps: Record<string, (failing: Promise<unknown>) => Promise<unknown>> = {
      twice: throwing((cause) => new Error('a', { cause: new Error('b', { cause }) })),
      field: throwing((original) => Object.assign(new Error('a'), { info: { original } })),
      text: throwing((error) => new Error(`could not pay: ${error.message}`)),
      cause: throwing((error) => error.cause),
      any: (failing) => Promise.any([Promise.reject(new Error('other')), failing]),
      settled: (failing) => Promise.allSettled([failing]).then((outcomes) => Promise.reject(outcomes)),
      unrelated: throwing(() => new Error('the fallback is down')),
    }
    const calls: string[] = []
    const job = app.job(uniqueName(), { input: z.string(), maxAttempts: 3, ...atOnce }, ({ data, step }) => {
      calls.push(data)
      return wraps[data]!(step.run('charge', declined, once))
    })
    await start()
    for (const run of await job.sendMany(Object.keys(wraps).map((data) => ({ data }))))
      expect(await until(job, run)).toMatchObject({ state: 'failed' })
    expect(calls.toSorted()).toEqual([...Object.keys(wraps), 'unrelated', 'unrelated'].toSorted())
  })

  it('around wraps each attempt, sees the original error, may throw another, and ends when the run waits', async () => {
    const lines: string[] = []
    const { app, start, until } = open({
      async around({ step, attempt, isLast, tenant, data }, next) {
        const note = (how: unknown): number => lines.push([step, attempt, isLast, data, how].join(' '))
        try {
          note(await customer.run(tenant!, next))
        } catch (error) {
          note((error as Error).name)
          throw (error as { status?: number }).status === 402 ? giveUp('unpaid', { cause: error }) : error
        }
      },
    })
    const job = app.job(uniqueName(), atOnce, async ({ step }) => {
      const who = await step.run('flaky', ({ attempt }) => (attempt === 1 ? broken() : customer.getStore()), {
        maxAttempts: 2,
      })
      await step.sleep('rest', 0)
      return step.run('charge', declined).catch((error: Error) => `${who}: ${error.message}`)
    })
    await start()
    expect((await until(job, await job.send('d', { tenant: 'acme' }))).result).toBe(
      'acme: step "charge": unpaid',
    )
    expect(lines).toEqual([
      'flaky 1 false d Error',
      'flaky 2 true d acme',
      ' 1 false d ',
      'charge 1 false d CardError',
      ' 1 false d acme: step "charge": unpaid',
    ])
  })

  it('around can neither hide a failure, nor make a final one repeat, nor skip or repeat an attempt', async () => {
    const arounds: Record<string, (next: () => Promise<unknown>) => unknown> = {
      'no use': (next) => next().catch(() => {}),
      replaced: (next) => next().catch(() => Promise.reject(new Error('replaced'))),
      'without calling next': () => {},
      'only once': (next) => next().catch(next),
    }
    const around = vi.fn<(attempt: Attempt, next: () => Promise<unknown>) => unknown>(({ data }, next) =>
      arounds[data as string]!(next),
    )
    const { app, start, until } = open({ around })
    const job = app.job(uniqueName(), atOnce, () => Promise.reject(giveUp('no use')))
    await start()
    for (const data of Object.keys(arounds))
      expect(await until(job, await job.send(data))).toMatchObject({ error: expect.stringContaining(data) })
    expect(around).toHaveBeenCalledTimes(4)
  })

  it('R12: an error that is passed to giveUp is not retried, and is the cause itself', async () => {
    const { app, start, until } = open()
    const refuse = vi.fn<() => Promise<never>>(() =>
      Promise.resolve()
        .then(declined)
        .catch((error: Error) => Promise.reject(giveUp(error))),
    )
    const outside = app.job(uniqueName(), atOnce, refuse)
    const job = app.job(uniqueName(), atOnce, ({ step }) => {
      const seen = ({ message, cause }: Error): unknown[] => [message, (cause as { code: string }).code]
      return Promise.all([step.run('a', refuse).catch(seen), step.call('b', outside, null).catch(seen)])
    })
    await start()
    expect((await until(job, await job.send())).result).toEqual([
      ['step "a": card_declined: declined; caused by: no funds', 'card_declined'],
      [expect.stringContaining('declined'), 'card_declined'],
    ])
    expect(refuse).toHaveBeenCalledTimes(2)
  })

  /** An `around` that notes what it is told after each error. */
  function noting(notes: unknown[][]): AppOptions {
    return {
      around: (attempt, next) =>
        next().catch(() => notes.push([attempt.step, attempt.isLast, attempt.isInterrupted])),
    }
  }

  it('around learns that a final error has ended the attempts, and that a timeout is a failure', async () => {
    const notes: unknown[][] = []
    const { app, start, until } = open(noting(notes))
    const job = app.job(uniqueName(), atOnce, async ({ step }) => {
      await step.run('slow', () => new Promise(() => {}), { maxAttempts: 2, timeoutMs: 1 }).catch(() => {})
      await step.run('refused', () => Promise.reject(giveUp('no')))
    })
    await start()
    await until(job, await job.send())
    expect(notes).toEqual([
      ['slow', false, false],
      ['slow', true, false],
      ['refused', true, false],
      [null, true, false],
    ])
  })

  it.inEveryWay.for(['step', 'handler'])(
    'around learns that a stop is no failure of a %s',
    async (kind, { skip }) => {
      const [notes, stop]: [unknown[][], ReturnType<typeof createStop>] = [[], createStop()]
      const { app, way, start, until } = open(noting(notes))
      skip(way === 'drains')
      const name = kind === 'step' ? 'a' : null
      const work = ({ signal }: { signal: AbortSignal }): Promise<never> =>
        new Promise((_, reject) => {
          signal.addEventListener('abort', () => reject(new Error('aborted')))
          void stop.here()
        })
      const job = app.job(uniqueName(), once, (run) => (name === null ? work(run) : run.step.run(name, work)))
      await start()
      const run = await job.send()
      await stop.reached
      await app.close({ graceMs: 0 })
      expect(notes).toEqual([[name, false, true]])
      await until(job, run, 'queued')
    },
  )

  it('a limiter that a run creates holds back its steps, through retries and replays', async () => {
    const { app, start, until } = open()
    const calls: string[] = []
    const job = app.job(uniqueName(), atOnce, ({ step }) => {
      const inTurn = createTurns()
      const charge = (n: number): Promise<number> =>
        step.run(`charge ${n}`, ({ attempt }) => {
          calls.push(`${n}.${attempt}`)
          return attempt === 1 ? broken() : n
        })
      const bill = async (n: number): Promise<number> => {
        if (n === 0) await step.waitFor('approval')
        return inTurn(() => charge(n))
      }
      return Promise.all(range(3).map(bill))
    })
    await start()
    const run = await job.send()
    await expect.poll(() => calls).toHaveLength(4)
    await job.signal(run.id, 'approval', true)
    expect((await until(job, run)).result).toEqual([0, 1, 2])
    expect(calls).toEqual(['1.1', '1.2', '2.1', '2.2', '0.1', '0.2'])
  })

  it('R10: a run with too many calls starts none', async () => {
    const { app, start, until } = open()
    const child = app.job(uniqueName(), {}, () => {})
    const job = app.job(uniqueName(), {}, ({ step }) =>
      Promise.all(range(1100).map((n) => step.call(`c${n + 1}`, child, null))),
    )
    await start()
    const { id, error } = await until(job, await job.send())
    expect(error).toBe(
      'step "c1001": steps are limited to 1000 in a run: use step.callMany, which is one step for up to 100000 inputs',
    )
    expect(await readStepsText(app.store.db, id)).toBe('[]')
  })

  it('a run with a large result keeps its place until that is saved, so results do not pile up', async () => {
    const { app, start, until } = open()
    const started: number[] = []
    const job = app.job(uniqueName(), { localConcurrency: 2 }, async ({ id }) => {
      const unsaved = sql`select id from millrace.messages where id in ${[...started, id]}`
      started.push(id)
      return [(await runQuery(app.store.db, unsaved)).length, 'x'.repeat(40_000)]
    })
    const runs = await job.sendMany(range(12).map(() => ({ data: null })))
    await start()
    for (const run of runs) expect(((await until(job, run)).result as number[])[0]).toBeLessThanOrEqual(2)
  })

  it('a loop with short sleeps is not replayed for each of them', async () => {
    const { app, start, until } = open()
    let starts = 0
    const job = app.job(uniqueName(), {}, async ({ step }) => {
      starts++
      await Promise.all(range(20).map((n) => step.run(`r${n}`, () => n)))
      for (const n of range(40)) await step.sleep(`s${n}`, 1)
    })
    await start()
    expect([(await until(job, await job.send())).state, starts]).toEqual(['succeeded', 1])
  })

  it('names a limiter that a waiting run has left taken, when the next run times out', async () => {
    const { app, start, until, warnings } = open()
    const inTurn = createTurns()
    const waits = app.job(uniqueName(), {}, ({ step }) =>
      inTurn(() => step.run('a', broken, { backoff: { baseMs: day } })),
    )
    const stuck = app.job(uniqueName(), { ...once, timeoutMs: 1 }, ({ step }) =>
      inTurn(() => step.run('a', () => 1)),
    )
    await start()
    const { id } = await until(waits, await waits.send(), 'waiting')
    await until(stuck, await stuck.send())
    expect(warnings).toContainEqual([
      expect.objectContaining({ job: stuck.name }),
      expect.stringContaining('p-limit'),
    ])
    await waits.cancel(id)
  })

  it('R13: an unfinished run keeps its dedupe key past the window, also after a retry, and then frees it', async () => {
    const { app, start, until } = open()
    let isFixed = false
    const job = app.job(uniqueName(), {}, async ({ step }) => {
      const approval = await step.waitFor('approval', { timeoutMs: 3 * day })
      if (!isFixed) throw giveUp('not fixed')
      return approval?.value && (await step.waitFor('more'))?.value
    })
    const ticket = { dedupeKey: 'T-7' }
    const expire = () =>
      runQuery(app.store.db, sql`update millrace.dedupe_keys set expires_at = now() - interval '1 hour'`)
    const sweep = () => expire().then(() => sweepQueues(app.store.db))
    await start()
    const { id } = await until(job, await job.send(null, ticket), 'waiting')
    for (const pass of [expire, sweep])
      expect(await pass().then(() => job.send(null, ticket))).toMatchObject({ id })
    await job.signal(ticket, 'approval', true)
    await until(job, { id }, 'failed')
    await sweep()
    isFixed = true
    await job.retry(id)
    expect(await job.send(null, ticket)).toMatchObject({ id })
    await job.signal(ticket, 'more', 'yes')
    expect((await until(job, { id })).result).toBe('yes')
    const next = await job.send(null, ticket)
    expect(next.id).not.toBe(id)
    await job.cancel(next.id)
    expect(await job.send(null, ticket)).toMatchObject({ id: next.id })
    expect((await expire().then(() => job.send(null, ticket))).id).not.toBe(next.id)
  })

  it('R25 R13: a caller that goes on with its called run keeps to its key, and gets its dedupe key back', async () => {
    const { app, start, until } = open()
    const child = app.job(uniqueName(), {}, () => (isFixed ? 'read' : Promise.reject(giveUp('down'))))
    const job = app.job(uniqueName(), {}, ({ data, step }) =>
      data === 'holds' ? stop.here() : step.call('ocr', child, null),
    )
    const stop = createStop()
    let isFixed = false
    await start()
    const first = await until(job, await job.send(null, { key: 'k', dedupeKey: 'd' }), 'failed')
    await until(job, await job.send('holds', { key: 'k' }), 'running')
    const [called] = (await child.list()).runs
    isFixed = true
    await child.retry(called!.id)
    await until(child, called!, 'succeeded')
    expect([(await job.get(first.id))?.state, (await job.send(null, { dedupeKey: 'd' })).id]).toEqual([
      'queued',
      first.id,
    ])
    stop.goOn()
    expect((await until(job, first)).result).toBe('read')
  })

  it('R23 R25: a caller with atMostOnce only goes on with a retry of its own', async () => {
    const { app, start, until } = open()
    const check = vi.fn<() => string>(() => 'valid').mockImplementationOnce(broken)
    const child = app.job(uniqueName(), once, check)
    const job = app.job(uniqueName(), { atMostOnce: true }, ({ step }) => step.call('check', child, null))
    await start()
    const run = await until(job, await job.send(null), 'failed')
    await child.retry((await child.list()).runs[0]!.id)
    expect([(await job.get(run.id))?.state, await job.retry(run.id)]).toEqual(['failed', true])
    expect((await until(job, run)).result).toBe('valid')
  })

  it('doctor and the log name a waitFor that was removed, and its signal lets a run go on', async () => {
    const { app, start, until, warnings } = open()
    let code = (step: Step): Promise<unknown> => step.waitFor('approval')
    const job = app.job(uniqueName(), {}, ({ step }) => code(step))
    const findings = async () =>
      (await forgottenWaits(app.store.db)).filter(({ text }) => text.includes(job.name))
    await start()
    const old = await until(job, await job.send(), 'waiting')
    expect(await findings()).toEqual([])
    code = (step) => step.run('send', () => 'sent')
    await until(job, await job.send())
    expect(await findings()).toMatchObject([
      { text: expect.stringContaining('1 run waiting for the signal "approval"') },
    ])
    await job.signal(old.id, 'approval', null)
    expect([(await until(job, old)).result, await findings()]).toEqual(['sent', []])
    expect(warnings).toMatchObject([[{ steps: ['approval'] }, expect.stringContaining('no longer has')]])
  })
})

it('defineApp refuses an around that is no function', () => {
  expect(() => defineApp({ around: {} as never })).toThrow('around must be a function')
})
