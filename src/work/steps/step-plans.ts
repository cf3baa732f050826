import {
  assertTransactionSource,
  type TransactionSource,
} from '../../postgres/db/adapters/in-transaction-of.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { dateText } from '../../base/errors/date-text.ts'
import { describeSafely } from '../../base/errors/describe-error.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { ofStep } from '../../base/errors/known-options.ts'
import { refuseUnknown } from '../../base/errors/unknown-options.ts'
import { isObject } from '../../base/json/is-object.ts'
import { isStandardSchema } from '../../base/json/standard-schema.ts'
import { tenantHeader } from '../queues/run-headers.ts'
import { validateBackoff, validateMessage } from '../queues/validate-message.ts'
import { planCallMany, type MessageFor } from './call-many.ts'
import { schemaOfSignal } from './check-signal.ts'
import { runLimits } from './limits.ts'
import type { Plan, StepParts, WaitPlan, WorkPlan } from './plan.ts'
import {
  callable,
  type Callable,
  type CallManyOptions,
  type CallOptions,
  type Step,
  type StepContext,
  type StepOptions,
} from './step.ts'
import { planBatch, planTransaction } from './transaction-plan.ts'

/** Turns the calls of a job's code into plans. */
export function createStep(parts: StepParts): Step {
  const { tenant } = parts
  const reach = parts.reach as (name: string, plan: () => Plan) => Promise<never>
  const step: Step = {
    run: (name, work, options) =>
      reach(name, () => ({
        kind: 'run',
        options: checked(work, options),
        given: work,
        work: (context) => work(context),
      })),
    transaction: (name: string, ...given: unknown[]) => reach(name, () => readTransaction(parts, given)),
    batch: (name, work, options) =>
      reach(name, () => ({ options: checked(work, options), given: work, ...planBatch(parts, work) })),
    sleep: (name, ms) => reach(name, () => ({ kind: 'sleep', wait: () => ({ waitMs: duration(ms, 'ms') }) })),
    sleepUntil: (name, time) =>
      reach(name, () => ({ kind: 'sleep', wait: () => ({ at: dateText(time, 'time') }) })),
    waitFor: (name, options = {}) =>
      reach(name, () => {
        assertObject(options)
        const { schema = schemaOfSignal(parts.code.signals, name) } = options
        if (schema !== undefined && !isStandardSchema(schema))
          throw invalidInput('schema', 'must be a Standard Schema, such as one of Zod')
        const waitMs = options.timeoutMs === undefined ? undefined : duration(options.timeoutMs, 'timeoutMs')
        return { kind: 'signal', schema, wait: () => ({ waitMs }) }
      }),
    call: (name, job, input, options = {}) => reach(name, () => planCall(job, input, options, tenant)),
    callMany: <Input>(
      name: string,
      job: Callable<Input, unknown>,
      inputs: readonly Input[],
      options: CallManyOptions<Input> = {},
    ) =>
      reach(name, () => {
        const messageFor = messagesOf(job, tenant)
        assertObject(options)
        return planCallMany(job.name, inputs, options, messageFor)
      }),
  }
  // a refusal ends the run like any other mistake in a step's plan
  return refuseUnknown(step, ofStep, (error, [name]) =>
    reach(name as string, () => {
      throw error
    }),
  )
}

function assertObject(options: unknown, field = 'options'): void {
  if (!isObject(options)) throw invalidInput(field, 'must be an object')
}

function checked(work: unknown, options: StepOptions = {}): StepOptions {
  if (typeof work !== 'function')
    throw invalidInput('work', 'must be a function. Only `step.transaction` takes a client before it')
  assertObject(options)
  const { maxAttempts, timeoutMs, backoff } = options
  if (maxAttempts !== undefined) assertInteger(maxAttempts, 'maxAttempts', 1, 1000)
  if (timeoutMs !== undefined) assertInteger(timeoutMs, 'timeoutMs', 1, 86_400_000)
  if (backoff === undefined) return options
  assertObject(backoff, 'backoff')
  validateBackoff(backoff, 'backoff')
  return options
}

/** A duration that was computed from a time in the past is over. */
function duration(ms: unknown, field: string): number {
  if (typeof ms === 'number' && ms <= runLimits.waitMs) return Math.max(0, Math.ceil(ms))
  throw invalidInput(field, `must be a number of milliseconds, at most ${runLimits.waitMs}`)
}

type TransactionCall = [TransactionSource, (tx: unknown, context: StepContext) => unknown, StepOptions?]

/** The clients of some libraries are functions too, so the second argument tells the two forms apart. */
function readTransaction(parts: StepParts, given: unknown[]): WorkPlan {
  const hasClient = typeof given[1] === 'function'
  const [client, work, options] = (hasClient ? given : [undefined, ...given]) as TransactionCall
  if (hasClient) assertTransactionSource(client)
  return { options: checked(work, options), given: work, ...planTransaction(parts, client, work) }
}

function planCall<Input>(
  job: Callable<Input, unknown>,
  input: Input,
  options: CallOptions,
  tenant: string | null,
): WaitPlan {
  const messageFor = messagesOf(job, tenant)
  assertObject(options)
  return {
    kind: 'call',
    job: job.name,
    inputSize: () => describeSafely(() => JSON.stringify(input) ?? '').length,
    wait: async (traceparent) => ({
      job: job.name,
      message: validateMessage(await messageFor(input, options, traceparent)),
    }),
  }
}

/** Called runs belong to the caller's tenant and trace. */
function messagesOf<Input>(job: Callable<Input, unknown>, tenant: string | null): MessageFor<Input> {
  if (!isObject(job) || !(callable in job)) throw invalidInput('job', 'must be a job from `app.job`')
  return async (input, options, traceparent) => {
    const message = await job[callable].message(input, options)
    const headers = {
      ...message.headers,
      ...(tenant && { [tenantHeader]: tenant }),
      ...(traceparent && { traceparent }),
    }
    return { ...message, headers }
  }
}
