import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { expose, type Calls } from '../../postgres/db/calls.ts'
import type { PlainCalls } from '../../postgres/db/held-call.ts'
import { encodeMessages } from '../../work/queues/queue-handle.ts'
import { callable } from '../../work/steps/step.ts'
import type { DeclaredJob } from '../lifecycle/declared.ts'
import type { Opened } from '../lifecycle/platform.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { createJobSchedules, jobScheduleCalls } from './job-schedules.ts'
import type { Job } from './job-types.ts'
import { assertNoTx } from './misplaced-tx.ts'
import { messageOf } from './run-messages.ts'
import { createOutputs } from './run-outputs.ts'
import { runToken } from './run-token.ts'
import { createRuns, runCalls } from './runs.ts'

/** The handle of a declared job. Reads no setting. */
export function createJob(runtime: Runtime, job: DeclaredJob): Job {
  const { name } = job.declaration
  const { path } = runtime
  const withoutTx: Pick<Job, 'name' | 'token' | typeof callable> = {
    name,
    token: (run, options) => runToken(runtime, name, run, options),
    [callable]: {
      message: async (data, options) => encodeMessages([await messageOf(job, { ...options, data }, '')])[0]!,
    },
  }
  return {
    ...withoutTx,
    ...createOutputs(runtime, name),
    ...expose(sendCalls, path, (opened) => createSends(opened, job)),
    ...expose(runCalls, path, ({ db }) => createRuns(db, runtime.declared, name)),
    ...expose(jobScheduleCalls, path, ({ db }) => createJobSchedules(db, job)),
  } as Job
}

type Sends = PlainCalls<Pick<Job, 'send' | 'sendMany'>, 'send' | 'sendMany'>

const sendCalls: Calls<Sends> = {
  send: { options: 1, wakes: 'queues' },
  sendMany: { options: 1, wakes: 'queues' },
}

function createSends({ store }: Opened, job: DeclaredJob): Sends {
  const queue = store.queue(job.declaration.name)
  return {
    async send(data, options = {}) {
      const { tx, traceparent, ...run } = options
      if (tx === undefined) assertNoTx(data, 'data', 'send(')
      return queue.send(await messageOf(job, { ...run, data }, ''), { tx, traceparent })
    },
    async sendMany(runs, options) {
      if (!Array.isArray(runs) || runs.some((run) => !isObject(run) || !('data' in run)))
        throw invalidInput('runs', 'must be a list of objects with data: `[{ data }]`')
      const messages = runs.map((run, index) => messageOf(job, run, runs.length > 1 ? `[${index}].` : ''))
      return queue.sendMany(await Promise.all(messages), options)
    },
  }
}
