import { assertInteger } from '../../base/errors/assert.ts'
import { describeSafely } from '../../base/errors/describe-error.ts'
import { invalidInput, isMillraceError, MillraceError, tooLarge } from '../../base/errors/millrace-error.ts'
import { byteLengthOf } from '../../base/errors/text.ts'
import { endOfValue } from '../../base/json/scan.ts'
import type { NewMessage } from '../queues/message.ts'
import { checkedHeader } from '../queues/run-headers.ts'
import { validateMessage } from '../queues/validate-message.ts'
import { stepFailed } from './give-up.ts'
import { runLimits } from './limits.ts'
import type { SavedStep, Wait } from './save-steps.ts'
import type { StepPromise } from './step-promise.ts'
import type { CallManyOptions, CallOptions } from './step.ts'
import type { WaitPlan } from './plan.ts'

/** Makes the message for one input. */
export type MessageFor<Input> = (
  input: Input,
  options: CallOptions,
  traceparent: string | undefined,
) => Promise<NewMessage>

/** A result in a list of its own, which is empty for undefined; or a failure. See drizzle/functions/runs/fan_out_outcome.sql. */
type SavedOutcome = [unknown?] | { error: string; cause?: unknown }

const defaultConcurrency = 100
/** They separate the inputs, and the key, checksum and data of each. Neither labels nor JSON have control characters. */
const [betweenInputs, betweenParts] = ['\u001D', '\u001F']
/** Inputs are joined early, because a string for each would take twice the memory. */
const chunkSize = 256

/** One statement saves the step with all inputs, so either each gets a run or none does (R17). @throws INVALID_INPUT */
export function planCallMany<Input>(
  job: string,
  inputs: readonly Input[],
  { concurrency = defaultConcurrency, allSettled = false, key, ...options }: CallManyOptions<Input>,
  messageFor: MessageFor<Input>,
): WaitPlan {
  if (!Array.isArray(inputs)) throw invalidInput('inputs', 'must be an array')
  if (inputs.length > runLimits.inputs)
    throw invalidInput('inputs', `are limited to ${runLimits.inputs}: put several items into each input`)
  assertInteger(concurrency, 'concurrency', 1, runLimits.concurrency)
  if (typeof allSettled !== 'boolean') throw invalidInput('allSettled', 'must be true or false')
  const keyOf = typeof key === 'function' ? key : () => key
  return {
    kind: 'callMany',
    job,
    inputSize: () => inputs.length * describeSafely(() => JSON.stringify(inputs[0]) ?? '').length,
    settle: (promise, step) => settle(promise, step, allSettled),
    async wait(traceparent): Promise<Wait> {
      validateMessage({ ...options, dataText: 'null' })
      if (inputs.length === 0) return { state: 'succeeded', result: '[]' }
      const { total, ...packed } = await pack([...inputs], (input, index) =>
        messageFor(input, { ...options, key: keyOf(input, index) }, traceparent),
      )
      return { job, ...packed, fanOut: { concurrency, allSettled, total } }
    },
  }
}

/** Checks every input. Their messages only differ in the parts that are kept for each. */
async function pack<Input>(
  inputs: Input[],
  messageFor: (input: Input, index: number) => Promise<NewMessage>,
): Promise<Pick<Wait, 'message' | 'inputs'> & { total: number }> {
  let packed = ''
  let chunk: string[] = []
  let message: Wait['message']
  let bytes = 0
  for (const [index, input] of inputs.entries()) {
    try {
      const given = await messageFor(input, index)
      const ready = validateMessage(given)
      message ??= { ...ready, dataText: 'null', key: null }
      chunk.push([ready.key, given.headers?.[checkedHeader], ready.dataText].join(betweenParts))
      bytes += byteLengthOf(ready.dataText) + byteLengthOf(ready.key ?? '')
    } catch (error) {
      if (!isMillraceError(error)) throw error
      throw new MillraceError(error.code, `inputs[${index}]: ${error.message}`, { cause: error })
    }
    if (bytes > runLimits.inputBytes) {
      const { code, message: text, details } = tooLarge('the sum of all inputs', runLimits.inputBytes)
      throw new MillraceError(code, `${text}. Pass ids, and let the called job load the rest`, { details })
    }
    if (chunk.length < chunkSize && index < inputs.length - 1) continue
    // unlike `join`, this copies nothing until the statement is sent
    packed += (packed && betweenInputs) + chunk.join(betweenInputs)
    chunk = []
  }
  return { message, inputs: packed, total: inputs.length }
}

/** The code may have changed its `allSettled` since the step began. @throws BODY_TOO_LARGE */
function settle(
  promise: StepPromise,
  { name, state, result, error }: SavedStep,
  allSettled: boolean,
): Error[] {
  if (state === 'failed' && result === 'null') throw new MillraceError('BODY_TOO_LARGE', error!)
  if (state === 'failed') return [promise.fail(stepFailed(name, error, result))]
  // equal failures share an error, because there can be 100,000
  const errors = new Map<string, MillraceError>()
  const outcomes = Array.from(outcomesIn(result!), (outcome): unknown => {
    if (Array.isArray(outcome)) return allSettled ? { status: 'fulfilled', value: outcome[0] } : outcome[0]
    const cause = outcome.cause === undefined ? null : JSON.stringify(outcome.cause)
    const text = `${cause}\n${outcome.error}`
    if (!errors.has(text)) errors.set(text, stepFailed(name, outcome.error, cause))
    return { status: 'rejected', reason: errors.get(text) }
  })
  if (allSettled || errors.size === 0) promise.fulfil(outcomes)
  else promise.fail(errors.values().next().value)
  return [...errors.values()]
}

/** One at a time, so that the lists around the results are never in memory together. @param list has no white space of its own */
function* outcomesIn(list: string): Generator<SavedOutcome> {
  for (let start = 1; start < list.length - 1;) {
    const end = endOfValue(list, start)
    yield JSON.parse(list.slice(start, end)) as SavedOutcome
    start = end + 1
  }
}
