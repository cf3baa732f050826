import { invalidInput } from '../../base/errors/millrace-error.ts'
import { ofJob } from '../../base/errors/known-options.ts'
import { refuseUnknown } from '../../base/errors/unknown-options.ts'
import { isObject } from '../../base/json/is-object.ts'
import { expose, type Calls } from '../../postgres/db/calls.ts'
import { encodeMessages, type QueueHandle } from '../../work/queues/queue-handle.ts'
import type { SendOptions } from '../../work/queues/send-arguments.ts'
import { callable } from '../../work/steps/step.ts'
import type { DeclaredJob } from '../lifecycle/declared.ts'
import type { Connections } from '../lifecycle/connections.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { createJobSchedules, scheduleCallsOf } from './job-schedules.ts'
import type { Job, RunOptions } from './job-types.ts'
import { assertNoTx } from './misplaced-tx.ts'
import { messageOf, type NewRun } from './run-messages.ts'
import { createOutputs } from './run-outputs.ts'
import { runResult } from './run-result.ts'
import { runToken } from './run-token.ts'
import { createRuns, runCalls } from './runs.ts'

/** The handle of a declared job. Reads no setting. */
export function createJob(runtime: Runtime, job: DeclaredJob): Job {
  const { name } = job.declaration
  const { path } = runtime
  const withoutTx: Pick<Job, 'name' | 'token' | 'result' | typeof callable> = {
    name,
    token: (run, options) => runToken(runtime, name, run, options),
    result: (run, options) => runResult(runtime, name, run, options),
    [callable]: {
      // a call has no dedupe key, and starts exactly one run
      message: async (data, options) =>
        encodeMessages([await messageOf(job, { ...options, dedupeKey: null, data }, '')])[0]!,
    },
  }
  return {
    ...refuseUnknown({ ...withoutTx, ...createOutputs(runtime, name) }, ofJob),
    ...expose<Sends, Connections>(sendCallsOf(job), ofJob, path, ({ store }) => store.queue(name), name),
    ...expose(runCalls, ofJob, path, ({ db }) => createRuns(runtime, db, name), name),
    ...expose(scheduleCallsOf(job), ofJob, path, ({ db }) => createJobSchedules(db, name), name),
  } as unknown as Job
}

type Sends = Pick<QueueHandle<unknown>, 'send' | 'sendMany'>

function sendCallsOf(job: DeclaredJob): Calls<Sends> {
  async function send(
    data: unknown,
    options: RunOptions & SendOptions = {},
  ): Promise<Parameters<Sends['send']>> {
    const { tx, traceparent, ...run } = options
    if (tx === undefined) assertNoTx(data, 'data', 'send(')
    return [await messageOf(job, { ...run, data }, ''), { tx, traceparent }]
  }
  async function sendMany(
    runs: readonly NewRun[],
    options?: SendOptions,
  ): Promise<Parameters<Sends['sendMany']>> {
    if (!Array.isArray(runs) || runs.some((run) => !isObject(run) || !('data' in run)))
      throw invalidInput('runs', 'must be a list of objects with data: `[{ data }]`')
    const messages = runs.map((run, index) => messageOf(job, run, runs.length > 1 ? `[${index}].` : ''))
    const copy = { ...options }
    return [await Promise.all(messages), copy]
  }
  return {
    send: { options: 1, wakes: 'queues', adds: 'data', prepare: send },
    sendMany: { options: 1, wakes: 'queues', adds: true, prepare: sendMany },
  }
}
