import type { Type } from 'arktype'
import { sql } from 'drizzle-orm'
import * as v from 'valibot'
import { describe, expect, expectTypeOf, it, vi } from 'vitest'
import { z } from 'zod'
import { runQuery } from '../../../src/postgres/db/run.ts'
import type { StandardSchema } from '../../../src/base/json/standard-schema.ts'
import { ackAndLease } from '../../../src/work/queues/claim-messages.ts'
import { nextSweepInMs, sweepIsDue } from '../../../src/work/queues/next-sweep.ts'
import { tenantHeader } from '../../../src/work/queues/run-headers.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import { giveUp } from '../../../src/work/steps/give-up.ts'
import type { RunContext, RunFailure } from '../../../src/work/steps/job-code.ts'
import { eventually } from '../../postgres/contract/support/eventually.ts'
import { broken, createStop, day, useJobs } from './support/manual-job.ts'

const { define, open } = useJobs()
const once = { maxAttempts: 1 }
const ofAcme = { headers: { [tenantHeader]: 'acme' } }
const waits = ({ step }: RunContext): Promise<unknown> => step.waitFor('go', { timeoutMs: 3 * day })

async function rowsOf(...ids: number[]): Promise<number> {
  const { rows } = await open().pool.query(
    `select from (select id from millrace.runs union all select run_id from millrace.steps union all select id from millrace.messages
      union all select id from millrace.dead_letters union all select message_id from millrace.dedupe_keys) t where id = any($1)`,
    [ids],
  )
  return rows.length
}

describe('the history', () => {
  it('R9: keeps runs for 7 days, failed ones for 30, and never wakes the database to remove them', async () => {
    const { db, pool } = open()
    await pool.query('delete from millrace.messages; delete from millrace.dedupe_keys')
    const job = await define(({ step, message }) => step.run('a', () => message.type ?? broken()))
    const ids = [(await job.start({ type: 'fine' })).id, (await job.start(once)).id, await job.send()]
    await job.queue.cancel([ids[2]!])
    await job.pass(6.9 * day)
    await sweepQueues(db)
    const runs = await Promise.all(ids.map((id) => job.get(id)))
    expect(runs.map((run) => run?.state)).toEqual(['succeeded', 'failed', 'cancelled'])
    await job.pass(0.1 * day)
    expect(await nextSweepInMs(db)).toBeNull()
    expect(await runQuery(db, sql`select ${sweepIsDue(db)} as due`)).toEqual([{ due: true }])
    await sweepQueues(db)
    expect(await rowsOf(ids[0]!, ids[2]!)).toBe(0)
    await job.pass(22.9 * day)
    await sweepQueues(db)
    expect(await job.get(ids[1]!)).toMatchObject({ state: 'failed' })
    await job.pass(0.1 * day)
    await sweepQueues(db)
    expect(await rowsOf(...ids)).toBe(0)
  })

  it('R9: has the state, error, progress and result of a run without steps', async () => {
    const stop = createStop()
    const job = await define(broken)
    const { id, ...first } = await job.start(ofAcme)
    expect(first).toMatchObject({ state: 'queued', error: 'broken', progress: null, tenant: 'acme' })
    job.run = async ({ progress, tenant }) => {
      progress(1)
      await stop.here()
      progress(2)
      return { outcome: 'fail', tenant }
    }
    const ended = job.resume(id, day)
    await eventually(async () => expect(await job.get(id)).toMatchObject({ state: 'running', progress: 1 }))
    stop.goOn()
    expect(await ended).toMatchObject({
      state: 'succeeded',
      error: null,
      progress: 2,
      result: { outcome: 'fail', tenant: 'acme' },
    })
    expect(await (await define(broken)).get(id)).toBeUndefined()
  })

  it('gets the result from an acknowledgement that claims the next run of the key', async () => {
    const job = await define(broken)
    const [first, second] = [await job.send({ key: 'k' }), await job.send({ key: 'k' })]
    const done = await job.claim()
    expect(
      await ackAndLease(job.db, job.name, done, { limit: 1 }, [{ text: '7', durationMs: 1 }]),
    ).toMatchObject({
      held: [true],
      messages: [{ id: second }],
    })
    expect(await job.get(first)).toMatchObject({ result: 7 })
  })

  it('R9: erases the runs of a tenant in every state, and those that they called', async () => {
    const child = await define(waits)
    const job = await define(({ step, message }) =>
      message.type === 'calls' ? step.call('c', child, 1) : step.run('a', () => message.type ?? broken()),
    )
    const ids: number[] = []
    for (const message of [{ type: 'calls' }, { type: 'fine', dedupeKey: 'd' }, once])
      ids.push((await job.start({ ...message, ...ofAcme })).id)
    const other = await job.start({ type: 'fine' })
    const [running] = await child.claim()
    expect(await job.store.tenants.erase('acme')).toMatchObject({ done: true })
    await child.process(running!)
    expect(await rowsOf(...ids, running!.id)).toBe(0)
    expect(await job.get(other.id)).toEqual(other)
  })
})

describe('a signal', () => {
  it('R3: is kept if it comes early, and the first one wins', async () => {
    const job = await define(async (context) => [
      await context.step.run('other', () => 'own'),
      await waits(context),
    ])
    const id = await job.send()
    await job.signal(id, 'other')
    expect([await job.signal(id, 'go', 1), await job.signal(id, 'go', 2)]).toEqual(['accepted', 'duplicate'])
    expect((await job.resume(id)).result).toEqual(['own', { value: 1 }])
    expect([await job.signal(id, 'go'), await job.signal(0, 'go')]).toEqual(['ended', 'unknown'])
  })

  it('R3: is refused after the timeout, which stays', async () => {
    const job = await define(waits)
    const { id } = await job.start()
    await job.pass(3 * day)
    expect(await job.signal(id, 'go')).toBe('late')
    expect(await job.resume(id)).toMatchObject({ state: 'succeeded', result: undefined })
  })

  it('R3: is not lost if it commits while the run is being parked', async () => {
    const job = await define(waits)
    const id = await job.send()
    const [message] = await job.claim()
    const { working } = await job.db.transaction(async ({ drizzle: tx }) => {
      await job.signal(id, 'go', 1, { tx })
      const started = job.process(message!)
      const blocked = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
      await eventually(async () => expect((await open().pool.query(blocked)).rows).toHaveLength(1))
      return { working: started }
    })
    await working
    expect(await job.resume(id)).toMatchObject({ result: { value: 1 } })
  })

  it('R3 R5: has no effect in a transaction that rolls back, and neither has a cancellation', async () => {
    const job = await define(waits)
    const { id } = await job.start()
    const both = job.store.transaction((tx) =>
      job
        .signal(id, 'go', 1, { tx })
        .then(() => job.cancel(id, { tx }))
        .then(broken),
    )
    await expect(both).rejects.toThrow('broken')
    expect(await job.resume(id)).toMatchObject({ state: 'waiting' })
  })

  it('finds a run by its dedupe key after the window, and does not end a delay', async () => {
    const job = await define(waits)
    const id = await job.send({ dedupeKey: 'order', delayMs: 3 * day })
    await job.pass(2 * day)
    await sweepQueues(job.db)
    expect(await job.signal({ dedupeKey: 'order' }, 'go')).toBe('accepted')
    expect(await job.resume(id)).toMatchObject({ state: 'queued' })
    expect(await job.resume(id, day)).toMatchObject({ result: { value: true } })
  })

  it('is refused with a bad address, a large value or an old snapshot', async () => {
    const job = await define(waits)
    await expect(job.signal('1' as never, 'go')).rejects.toThrow('id must be a number')
    await expect(job.signal(1, 'go', 'x'.repeat(1024 * 1024))).rejects.toMatchObject({
      code: 'BODY_TOO_LARGE',
    })
    const stale = job.store.transaction(async (tx) => {
      await tx.execute('set transaction isolation level repeatable read')
      await job.signal(1, 'go', 1, { tx })
    })
    await expect(stale).rejects.toMatchObject({ code: 'ISOLATION_LEVEL' })
  })
})

describe('the schema of a signal', () => {
  it('types the value, transforms the original on each replay, and leaves a timeout alone', async () => {
    const job = await define(async ({ step }) => {
      const cents = await step.waitFor('euros', { schema: z.number().transform((n) => `${n * 100}`) })
      const empty = await step.waitFor('empty', { schema: v.optional(v.boolean(), true) })
      const late = await step.waitFor('late', {
        schema: z.number() as unknown as Type<number>,
        timeoutMs: day,
      })
      expectTypeOf(cents).toEqualTypeOf<{ value: string } | undefined>()
      expectTypeOf(empty).toEqualTypeOf<{ value: boolean } | undefined>()
      expectTypeOf(late).toEqualTypeOf<{ value: number } | undefined>()
      return { cents, empty, late }
    })
    const { id } = await job.start()
    await job.signal(id, 'euros', 2)
    await job.signal(id, 'empty', null)
    await job.work()
    expect((await job.resume(id, day)).result).toEqual({ cents: { value: '200' }, empty: { value: true } })
  })

  it.each<[string, StandardSchema]>([
    ["the signal's value at /ok is invalid", z.object({ ok: z.boolean() })],
    ['schema must be synchronous', v.objectAsync({})],
    ['schema must be synchronous, and must not throw', z.unknown().transform(broken)],
  ])('R10: fails the run past any catch, until the code accepts the value: %s', async (error, schema) => {
    const job = await define(({ step }) => step.waitFor('go', { schema }).catch(() => 'caught'))
    const { id } = await job.start()
    await job.signal(id, 'go', { ok: 'false' })
    expect(await job.resume(id)).toMatchObject({
      state: 'failed',
      error: expect.stringContaining(`step "go": ${error}`),
    })
    job.run = ({ step }) => step.waitFor('go', { schema: z.object({ ok: z.stringbool() }) })
    await job.retry(id)
    expect((await job.resume(id)).result).toEqual({ value: { ok: false } })
  })
})

describe('a waiting run', () => {
  it('R6: holds no place in concurrency, but keeps its turn among the runs of its key', async () => {
    const job = await define(waits)
    await job.queue.configure({ concurrency: 1 })
    const runs = [await job.start({ key: 'a' }), await job.start({ key: 'a' }), await job.start({ key: 'b' })]
    expect(runs.map(({ state }) => state)).toEqual(['waiting', 'queued', 'waiting'])
    await job.cancel(runs[0]!.id)
    expect(await job.resume(runs[1]!.id)).toMatchObject({ state: 'waiting' })
  })

  it('keeps its input: update is refused, and replace cancels it', async () => {
    const job = await define(waits)
    const draft = { dedupeKey: 'd', dedupeMode: 'replace' } as const
    const { id } = await job.start(draft)
    expect([await job.queue.update(id, { data: 2 }), await job.queue.update(id, { priority: 1 })]).toEqual([
      false,
      true,
    ])
    const next = await job.start(draft)
    expect([await job.get(id), await job.get({ dedupeKey: 'd' })]).toMatchObject([
      { state: 'cancelled' },
      next,
    ])
  })
})

it('R5: a cancelled run saves nothing more, starts no further step, and its signals abort', async () => {
  const [stop, next, onFailure] = [createStop(), vi.fn<() => unknown>(), vi.fn<() => unknown>()]
  const signals: AbortSignal[] = []
  const job = await define(
    ({ step, signal }) =>
      Promise.all([
        step.run('hangs', (context) => new Promise(() => signals.push(signal, context.signal))),
        step.run('slow', stop.here).then(() => step.run('next', next)),
      ]),
    { onFailure },
  )
  const id = await job.send({ key: 'k' })
  const ended = job.resume(id)
  await stop.reached
  expect(await job.cancel(id)).toBe(true)
  stop.goOn()
  expect(await ended).toMatchObject({ state: 'cancelled' })
  expect([await rowsOf(id), next.mock.calls, onFailure.mock.calls]).toEqual([1, [], []])
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true])
})

describe('a retry of a failed run', () => {
  it('R7: continues at the failed step, and keeps the steps that ran beside it', async () => {
    const failed = createStop()
    const beside = vi.fn<() => unknown>(() => failed.here().then(() => 'beside'))
    const flaky = vi.fn<() => unknown>(() => 'fixed').mockImplementationOnce(broken)
    const job = await define(({ step }) =>
      Promise.all([step.run('flaky', flaky, once), step.run('beside', beside)]).finally(failed.goOn),
    )
    const { id } = await job.start()
    expect([await job.retry(id), await job.retry(id), await job.retry(0)]).toEqual([true, false, false])
    expect(await job.resume(id)).toMatchObject({ result: ['fixed', 'beside'], error: null })
    expect(beside).toHaveBeenCalledOnce()
  })

  it('R7: does not repeat a step that the job has begun to compensate', async () => {
    const [ship, refund] = [vi.fn<() => unknown>(broken), createStop()]
    const job = await define(({ step }) =>
      step.run('ship', ship).catch(() => step.run('refund', refund.here)),
    )
    const id = await job.send(once)
    const crashed = job.work()
    await refund.reached
    expect(await job.resume(id, day)).toMatchObject({ state: 'failed' })
    refund.goOn()
    await crashed
    await job.queue.redrive()
    expect(await job.resume(id)).toMatchObject({ state: 'succeeded' })
    expect(ship).toHaveBeenCalledOnce()
  })

  it.each(['failed', 'was retried', 'was cancelled'])(
    'R4 R7: gets the result of a called run that %s',
    async (fate) => {
      const child = await define(broken)
      const job = await define(({ step }) => step.call('child', child, 1, once))
      const { id } = await job.start()
      const called = (await child.queue.peek('ready'))[0]!.id
      await (fate === 'was cancelled' ? child.cancel(called) : child.work())
      expect(await job.resume(id)).toMatchObject({
        state: 'failed',
        error: expect.stringMatching(/"child": (broken|.* cancelled)/),
      })
      child.run = ({ message }) => message.id === called
      if (fate === 'was retried') await child.retry(called).then(() => child.work())
      await job.retry(id)
      await job.work()
      await child.work()
      expect(await job.resume(id)).toMatchObject({ result: fate !== 'was cancelled' })
    },
  )

  it('R4: gets the result of a run that ended while its caller had failed', async () => {
    const child = await define(() => 1)
    const flaky = vi.fn<() => unknown>(() => 2).mockImplementationOnce(broken)
    const job = await define(({ step }) =>
      Promise.all([step.call('child', child, 1), step.run('flaky', flaky, once)]),
    )
    const { id } = await job.start()
    await child.work()
    await job.retry(id)
    expect(await job.resume(id)).toMatchObject({ result: [1, 2] })
  })
})

describe('the failure hook', () => {
  it.each(['broken', 'no use', 'the lease of attempt 1 of 1 ran out'])(
    'R8: runs once after "%s"',
    async (error) => {
      const calls: unknown[] = []
      const onFailure = ({ message, tenant, step }: RunContext, failure: RunFailure): unknown =>
        step.run('note', () => calls.push({ ...failure, tenant, data: message.dataText }))
      const job = await define(() => (error === 'broken' ? broken() : Promise.reject(giveUp(error))), {
        onFailure,
      })
      const id = await job.send({ data: 7, key: 'k', maxAttempts: error === 'no use' ? 9 : 1, ...ofAcme })
      if (error.includes('lease')) await job.claim()
      expect(await job.resume(id, day)).toMatchObject({ state: 'failed', error })
      expect(calls).toEqual([{ id, key: 'k', error, tenant: 'acme', data: '7' }])
    },
  )

  it('R8: is retried, and has no hook of its own', async () => {
    const onFailure = vi.fn<() => unknown>(broken)
    const job = await define(broken, { onFailure })
    await job.start({ ...once, backoff: { baseMs: 0 } })
    expect(onFailure).toHaveBeenCalledTimes(10)
    expect(await job.queue.stats()).toMatchObject({ ready: 0, dead: 2 })
  })
})
