import { queueLimits, type Limit } from '../../base/api/queue.ts'
import { assertFields } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { PlainCalls } from '../../postgres/db/held-call.ts'
import { checkJob } from '../../work/jobs/declarations.ts'
import { isObject } from '../../base/json/is-object.ts'
import { isStandardSchema } from '../../base/json/standard-schema.ts'
import { encodeMessages } from '../../work/queues/queue-handle.ts'
import type { SendOptions } from '../../work/queues/send-arguments.ts'
import type { SentMessage } from '../../work/queues/send-messages.ts'
import { assertHandler } from '../../work/queues/work/options.ts'
import { assertOneAttempt } from '../../work/steps/at-most-once.ts'
import { callable } from '../../work/steps/step.ts'
import type { DeclaredJob } from '../lifecycle/declared.ts'
import { endHookOf } from './end-hook.ts'
import { createJobSchedules } from './job-schedules.ts'
import { assertSignals } from './job-signals.ts'
import type { Job, JobOptions } from './job-types.ts'
import { createJobWarnings } from './job-warnings.ts'
import { keptHandle } from '../lifecycle/kept-handle.ts'
import { assertNoTx } from './misplaced-tx.ts'
import { messageOf, type NewRun } from './run-messages.ts'
import { createRuns } from './runs.ts'
import type { Runtime } from '../lifecycle/runtime.ts'

const optionFields = {
  ...{ input: true, on: true, onFailure: true, onEnd: true, cron: true, timeZone: true, catchUp: true },
  ...{ priority: true, maxAttempts: true, leaseMs: true, backoff: true, timeoutMs: true },
  ...(Object.fromEntries(queueLimits.map(({ name }) => [name, true])) as Record<Limit['name'], true>),
  ...{ overlap: true, atMostOnce: true },
  ...{ output: true, progress: true, signals: true },
  ...{ limit: true, localConcurrency: true, subrequests: true },
  ...{ startWithinMs: true, finishWithinMs: true },
  ...{ runOptions: true, cancelOn: true, cancelKey: true },
} as const satisfies Record<keyof JobOptions, true>

/**
 * Declares a job, and returns its handle. Reads no setting.
 *
 * @throws INVALID_NAME; INVALID_INPUT
 */
export function declareJob(
  runtime: Runtime,
  name: string,
  options: JobOptions,
  run: DeclaredJob['run'],
): Job {
  assertOptions(options)
  assertHandler(run)
  const { input, output, progress, onFailure, onEnd, runOptions, cancelKey, ...rest } = options
  const { on = [], cancelOn = [], signals, ...settings } = rest
  const declaration = {
    ...settings,
    ...(settings.atMostOnce && { maxAttempts: 1 }),
    name,
    on: [on].flat(),
    cancelOn: [cancelOn].flat(),
    hasFailureHook: onFailure !== undefined,
    hasRunOptions: runOptions !== undefined,
    hasCancelKey: cancelKey !== undefined,
  }
  checkJob(declaration)
  const needsEvent = declaration.on.length > 0 && input === undefined && settings.cron === undefined
  if (needsEvent && settings.overlap !== undefined)
    throw invalidInput(
      'overlap',
      'is for crons and schedules. For events, give their runs a key or a dedupe key',
    )
  const job = {
    declaration,
    input,
    output,
    progress,
    signals,
    run,
    onFailure,
    runOptions,
    cancelKey,
    needsEvent,
    warnings: createJobWarnings(runtime.ports.log, name, options),
  }
  const hook = onEnd && endHookOf(job, onEnd)
  runtime.declared.jobs.add(name, {
    ...job,
    declaration: { ...declaration, endHook: hook?.declaration.name },
  })
  if (hook !== undefined) runtime.declared.jobs.add(hook.declaration.name, hook)
  return createJob(runtime, job)
}

function assertOptions(options: JobOptions): void {
  if (!isObject(options as unknown))
    throw invalidInput('options', 'must be an object: `app.job(name, {}, handler)`')
  assertFields(options, optionFields)
  assertSignals(options.signals)
  const { on = [], cancelOn = [] } = options
  for (const field of ['input', 'output', 'progress'] as const)
    if (options[field] !== undefined && !isStandardSchema(options[field]))
      throw invalidInput(field, 'must be a Standard Schema, such as one of Zod, Valibot or ArkType')
  for (const field of ['onFailure', 'onEnd', 'runOptions', 'cancelKey'] as const)
    if (options[field] !== undefined && typeof options[field] !== 'function')
      throw invalidInput(field, 'must be a function')
  if (options.atMostOnce !== undefined && typeof options.atMostOnce !== 'boolean')
    throw invalidInput('atMostOnce', 'must be true or false')
  if (options.atMostOnce) assertOneAttempt(options.maxAttempts)
  for (const [field, given] of Object.entries({ on, cancelOn }))
    if ([given].flat().some((selection) => typeof selection?.stream !== 'string'))
      throw invalidInput(field, "must come from a stream: `orders.on('order.placed')`")
}

function createJob(runtime: Runtime, job: DeclaredJob): Job {
  const { name } = job.declaration
  const queueOf = keptHandle((store) => store.queue(name))
  async function sendMany(runs: readonly NewRun[], options?: SendOptions): Promise<SentMessage[]> {
    const store = runtime.storeFor(options)
    if (!Array.isArray(runs) || runs.some((run) => !isObject(run) || !('data' in run)))
      throw invalidInput('runs', 'must be a list of objects with data: `[{ data }]`')
    const messages = runs.map((run, index) => messageOf(job, run, runs.length > 1 ? `[${index}].` : ''))
    return queueOf(store).sendMany(await Promise.all(messages), options)
  }
  const calls: PlainCalls<Job, 'send' | 'sendMany'> = {
    ...createRuns(runtime, name),
    ...createJobSchedules(runtime, job),
    name,
    sendMany,
    async send(data, options = {}) {
      assertNoTx(data, 'data', 'send(')
      // a transaction in the place of the options gets its own error
      runtime.storeFor(options)
      const { tx, traceparent, ...run } = options
      return (await sendMany([{ ...run, data }], { tx, traceparent }))[0]!
    },
    [callable]: {
      message: async (data, options) => encodeMessages([await messageOf(job, { ...options, data }, '')])[0]!,
    },
  }
  return runtime.batchable(calls, ['send', 'sendMany']) as Job
}
