import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertFields } from '../../base/errors/unknown-options.ts'
import { checkJob } from '../../work/jobs/declarations.ts'
import { assertMayReplace } from '../../work/jobs/replaces.ts'
import { isObject } from '../../base/json/is-object.ts'
import { isStandardSchema } from '../../base/json/standard-schema.ts'
import { assertHandler } from '../../work/queues/work/options.ts'
import { assertOneAttempt } from '../../work/steps/at-most-once.ts'
import type { DeclaredJob } from '../lifecycle/declared.ts'
import { assertNoHookClash, endHookOf } from './end-hook.ts'
import { createJob } from './job-handle.ts'
import { assertSignals } from './job-signals.ts'
import type { Job, JobOptions, Variables } from './job-types.ts'
import { createJobWarnings } from './job-warnings.ts'
import { keysCheckOf } from './sent-keys.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { selectionFields } from '../streams/app-stream.ts'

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
  assertMayReplace(
    declaration,
    runtime.declared.jobs.all().map((other) => other.declaration),
  )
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
    warnings: createJobWarnings(runtime.ports.log, name),
    assertKeys: keysCheckOf(name, options, () => runtime.open().env as Variables),
  }
  const hook = onEnd && endHookOf(job, onEnd)
  assertNoHookClash(runtime.declared, name, hook)
  job.warnings.checkDeclared()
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
  for (const [field, given] of Object.entries({ on, cancelOn })) {
    if ([given].flat().some((selection) => typeof selection?.stream !== 'string'))
      throw invalidInput(field, "must come from a stream: `orders.on('order.placed')`")
    assertFields(given, selectionFields, `${field}.`)
  }
}
