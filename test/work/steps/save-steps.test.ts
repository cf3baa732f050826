import { describe, expect, it } from 'vitest'
import type { ClaimedMessage } from '../../../src/work/queues/message.ts'
import { saveSteps, type SaveRequest, type StepWrite } from '../../../src/work/steps/save-steps.ts'
import { spyOn } from '../queues/spied-db.ts'
import { useJobs, type ManualJob } from './support/manual-job.ts'

const { define, open } = useJobs()
const ended: StepWrite[] = [
  { name: 'a', kind: 'run', state: 'succeeded', seen: 0, attempts: 1, result: '"ä"' },
  { name: 'b', kind: 'run', state: 'succeeded', seen: 0, attempts: 1, result: null },
  { name: 'c', kind: 'run', state: 'failed', seen: 0, attempts: 2, result: '{}', error: 'no' },
]

function requestOf({ id, lease, leaseMs }: ClaimedMessage, steps: StepWrite[]): SaveRequest {
  return { run: { id, lease, leaseMs, known: 0, ageMs: 0, advances: true, waits: false }, steps }
}

async function twoRuns(): Promise<[ManualJob, ClaimedMessage, ClaimedMessage]> {
  const job = await define(() => {})
  await job.send()
  await job.send()
  const [one, other] = await job.claim()
  return [job, one!, other!]
}

describe('a save of steps that have ended', () => {
  it('R1: gets a single row, and knows the same as if it had read the steps', async () => {
    const [, one, other] = await twoRuns()
    const spied = spyOn(open().db)
    const answers = await saveSteps(spied.db, [requestOf(one, ended), requestOf(other, ended.slice(2))])
    expect(spied.rows('save_steps')).toBe(1)
    expect(await saveSteps(open().db, [requestOf(one, []), requestOf(other, [])])).toMatchObject(answers)
  })

  it('R3: learns of a signal that came before them', async () => {
    const [job, one] = await twoRuns()
    await job.signal(one.id, 'go', 1)
    const [answer] = await saveSteps(open().db, [requestOf(one, ended)])
    expect(answer!.steps.map(({ name }) => name)).toEqual(['go', 'a', 'b', 'c'])
  })

  it('R1: learns that a lease is lost, even without a step', async () => {
    const [, one, other] = await twoRuns()
    const lost = requestOf({ ...other, lease: crypto.randomUUID() }, [])
    const answers = await saveSteps(open().db, [requestOf(one, ended), lost])
    expect(answers.map(({ lease }) => lease)).toEqual(['held', 'busy'])
    expect(await saveSteps(open().db, [lost])).toMatchObject([{ lease: 'lost' }])
  })
})
