import { sql } from 'drizzle-orm'
import { describe, expect, it } from 'vitest'
import type { RunDetails, RunStep } from '../../../src/base/api/job.ts'
import { readRunText, readStepsText } from '../../../src/server/http/job-lists/run-details.ts'
import { giveUp } from '../../../src/work/steps/give-up.ts'
import type { Step } from '../../../src/work/steps/step.ts'
import { broken, day, useJobs, type ManualJob } from './support/manual-job.ts'

const { define, open } = useJobs()
const once = { maxAttempts: 1 }

type Work = (name: string) => Promise<unknown>

/** A job whose steps note that they ran, and fail while they are in `failing`. */
async function noting(failing: string[], code: (work: Work, step: Step) => Promise<unknown>) {
  const ran: string[] = []
  const job = await define(({ step }) =>
    code(
      (name) => step.run(name, () => (ran.push(name), failing.includes(name) ? broken() : name), once),
      step,
    ),
  )
  return { job, ran, failing, id: (await job.start()).id }
}

const order = (failing: string[]): ReturnType<typeof noting> =>
  noting(failing, async (work) => {
    await work('reserve')
    await work('charge')
    await work('ship').catch((error: unknown) => work('refund').then(() => Promise.reject(error)))
  })

const outlook = async (id: number): Promise<RunDetails['retry']> =>
  (JSON.parse((await readRunText(open().db, id))!) as RunDetails).retry

const stepsFrom = async (id: number, name: string): Promise<string[]> =>
  (JSON.parse(await readStepsText(open().db, id, undefined, name)) as RunStep[]).map((step) => step.name)

async function settle(...jobs: ManualJob[]): Promise<void> {
  for (let count = 1; count > 0;) {
    count = 0
    for (const job of jobs) count += await job.work()
  }
}

describe('R27: a retry from a step', () => {
  it.each([
    ['ship', ['ship', 'refund'], ['ship']],
    ['charge', ['charge', 'ship', 'refund'], ['charge', 'ship']],
  ])('goes on at %s, past a step that has reacted to the failure', async (from, forgotten, again) => {
    const { job, ran, failing, id } = await order(['ship'])
    expect([await outlook(id), await stepsFrom(id, from)]).toEqual([
      { fromStep: 'ship', callers: [] },
      forgotten,
    ])
    failing.length = ran.length = 0
    expect(await job.retry(id, from)).toBe(true)
    expect([(await job.resume(id)).state, ran, await outlook(id)]).toEqual(['succeeded', again, undefined])
  })

  it.each([[['ship']], [['ship', 'refund']]])(
    'repeats no failure that its step has reacted to (%j)',
    async (steps) => {
      const { job, ran, failing, id } = await order([...steps])
      failing.length = ran.length = 0
      await job.retry(id, 'refund')
      expect([(await job.resume(id)).state, ran]).toEqual(['failed', ['refund']])
    },
  )

  it('is not advised where a plain retry repeats the cause', async () => {
    for (const failing of [['charge'], ['ship', 'refund']])
      expect((await outlook((await order(failing)).id))!.fromStep).toBeNull()
  })

  it('changes nothing for an unknown step, or for a run that has not failed', async () => {
    const [failed, done] = [await order(['ship']), await order([])]
    for (const name of ['shop', '', 7])
      await expect(failed.job.retry(failed.id, name as string)).rejects.toMatchObject({
        code: 'INVALID_INPUT',
        message: expect.stringContaining('fromStep'),
      })
    expect([await done.job.retry(done.id, 'ship'), await done.job.retry(failed.id, 'ship')]).toEqual([
      false,
      false,
    ])
    expect([await failed.job.work(), await stepsFrom(failed.id, 'reserve')]).toEqual([
      0,
      ['reserve', 'charge', 'ship', 'refund'],
    ])
  })

  it('lists a step after the one that it has awaited, even if its start was rounded to before that one', async () => {
    const { id } = await order(['ship'])
    await open().db.drizzle.execute(
      sql`update millrace.steps set started_at = (select min(started_at) from millrace.steps where run_id = ${id}) - interval '1 ms'
        where run_id = ${id} and name = 'charge'`,
    )
    expect(await stepsFrom(id, 'reserve')).toEqual(['reserve', 'charge', 'ship', 'refund'])
  })

  it('R3: waits again for later sleeps and signals, and keeps a signal that came early', async () => {
    const { job, failing, id } = await noting(['last'], async (work, step) => {
      await work('first')
      await step.sleep('nap', day)
      const approval = await step.waitFor('approval')
      await work('last')
      return [approval, await step.waitFor('early')]
    })
    await job.signal(id, 'early', 'kept')
    await job.resume(id, day)
    await job.signal(id, 'approval', 'old')
    expect((await job.resume(id)).state).toBe('failed')
    failing.length = 0
    await job.retry(id, 'first')
    expect([(await job.resume(id)).state, (await job.resume(id, day)).state]).toEqual(['waiting', 'waiting'])
    expect(await job.signal(id, 'approval', 'new')).toBe('accepted')
    expect((await job.resume(id)).result).toEqual([{ value: 'new' }, { value: 'kept' }])
  })

  it('R3: from a signal that came early, repeats no step, because those may lie before its wait', async () => {
    const { job, ran, id } = await noting([], async (work, step) => {
      await step.sleep('nap', day)
      await work('charge')
      if ((await step.waitFor('approval'))?.value !== 'yes') throw giveUp('not approved')
    })
    await job.signal(id, 'approval', 'no')
    expect([(await job.resume(id, day)).state, await stepsFrom(id, 'approval')]).toEqual([
      'failed',
      ['approval'],
    ])
    await job.retry(id, 'approval')
    expect((await job.resume(id)).state).toBe('waiting')
    await job.signal(id, 'approval', 'yes')
    expect([(await job.resume(id)).state, ran]).toEqual(['succeeded', ['charge']])
  })

  it('is not undone by the steps that a process has kept', async () => {
    const names = Array.from({ length: 25 }, (_, n) => `step ${n}`)
    const { job, ran, id } = await noting([], async (work, step) => {
      for (const name of names) await work(name)
      await step.waitFor('go')
      await step.sleep('nap', day)
    })
    await job.signal(id, 'go')
    await job.signal(id, 'early')
    await job.work()
    // another process fails it
    await job.pass(day)
    await job.queue.fail([{ ...(await job.claim())[0]!, reason: 'no' }])
    await job.retry(id, 'go')
    ran.length = 0
    await job.work()
    expect([(await job.resume(id, 2 * day)).state, ran]).toEqual(['waiting', []])
    expect(await job.signal(id, 'go')).toBe('accepted')
  })

  describe.each<[string, (step: Step, job: ManualJob) => Promise<unknown>]>([
    ['call', (step, job) => step.call('label', job, 1, once)],
    ['callMany', (step, job) => step.callMany('label', job, [1], once)],
  ])('with a %s', (_, call) => {
    async function marked() {
      const child = await noting(['print'], async (work) => [await work('buy'), await work('print')])
      const parent = await noting([], async (work, step) => {
        await work('address')
        await call(step, child.job).catch((error: unknown) => work('mark').then(() => Promise.reject(error)))
        throw giveUp('went on')
      })
      await settle(child.job, parent.job)
      child.failing.length = child.ran.length = 0
      return { child, parent }
    }

    it.each([
      ['label', ['print']],
      ['address', ['buy', 'print']],
    ])('from %s, the called job does %j', async (from, again) => {
      const { child, parent } = await marked()
      await parent.job.retry(parent.id, from)
      await settle(child.job, parent.job)
      expect([child.ran, (await parent.job.get(parent.id))!.error]).toEqual([again, 'went on'])
    })

    it('calls again from a call that has succeeded', async () => {
      const { child, parent } = await marked()
      for (const from of ['label', 'label']) {
        await parent.job.retry(parent.id, from)
        await settle(child.job, parent.job)
      }
      expect(child.ran).toEqual(['print', 'buy', 'print'])
    })
  })
})
