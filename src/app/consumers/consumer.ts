// A consumer is a job of its own, whose messages only wake it: see drizzle/functions/jobs/wake_consumer.sql.
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { ofConsumer } from '../../base/errors/known-options.ts'
import { assertFields, refuseUnknown } from '../../base/errors/unknown-options.ts'
import { checksum } from '../../base/json/checksum.ts'
import { isObject } from '../../base/json/is-object.ts'
import { assertSharedName, maxNameLength } from '../../base/names/names.ts'
import {
  assertTransactionSource,
  type TransactionSource,
} from '../../postgres/db/adapters/in-transaction-of.ts'
import { expose, type Calls } from '../../postgres/db/calls.ts'
import { readProgress } from '../../work/consumers/progress.ts'
import { rebuildConsumer } from '../../work/consumers/rebuild.ts'
import { retryConsumer } from '../../work/consumers/retry.ts'
import { checkJob } from '../../work/jobs/declarations.ts'
import { assertHandler } from '../../work/queues/work/options.ts'
import { jobNameKey } from '../lifecycle/chosen-jobs.ts'
import type { Connections } from '../lifecycle/connections.ts'
import type { DeclaredJob } from '../lifecycle/declared.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import type { Consumer, ConsumerOptions } from './consumer-types.ts'
import { createReached } from './reached.ts'
import { selectionFields } from '../streams/app-stream.ts'

type Options = ConsumerOptions<unknown, TransactionSource | undefined>

const jobSuffix = '.consumer'
/** Nothing ends the wait when the code is fixed, so it is shorter than that of a job. */
const longestPauseMs = 600_000

const calls: Calls<Pick<Consumer, 'rebuild' | 'retry' | 'offset'>> = {
  rebuild: { wakes: 'queues' },
  retry: { wakes: 'queues' },
  offset: {},
}

/**
 * Declares a consumer, and returns its handle. Reads no setting.
 *
 * @throws INVALID_NAME; INVALID_INPUT
 */
export function declareConsumer(
  runtime: Runtime,
  name: string,
  options: Options,
  run: DeclaredJob['run'],
): Consumer {
  assertName(name)
  assertOptions(options)
  assertHandler(run)
  const { on, db: client, reset, batchSize = 1000, timeoutMs, maxAttempts = 10, backoff } = options
  const declaration = {
    name: name + jobSuffix,
    on: [on],
    // its own limit only decides when the alert comes
    maxAttempts: 1000,
    backoff: { ...backoff, maxMs: backoff?.maxMs ?? Math.max(longestPauseMs, backoff?.baseMs ?? 0) },
    localConcurrency: 1,
  }
  const selection = checksum(JSON.stringify([checkJob(declaration).on, reset !== undefined]))
  runtime.declared.jobs.add(declaration.name, {
    declaration: { ...declaration, consumer: { name, selection, ...(reset && { hasReset: true }) } },
    run,
    needsEvent: true,
    consumer: {
      client,
      reset,
      batchSize,
      timeoutMs,
      maxAttempts,
      sendsInReplay: options.sendsInReplay ?? false,
    },
  })
  const id = { stream: on.stream, consumer: name }
  const handle = expose<Pick<Consumer, keyof typeof calls>, Connections>(
    calls,
    ofConsumer,
    runtime.path,
    ({ db, ports }) => ({
      offset: async () => (await readProgress(db, id)).offset,
      async rebuild(given = {}) {
        const { force = false } = given
        if (typeof force !== 'boolean') throw invalidInput('force', 'must be true or false')
        return rebuildConsumer(db, id, force, ports.log)
      },
      retry: () => retryConsumer(db, id),
    }),
  )
  const { reached } = refuseUnknown({ reached: createReached(runtime, id) }, ofConsumer)
  return Object.assign(handle, { name, reached, [jobNameKey]: declaration.name })
}

function assertName(name: string): void {
  assertSharedName('consumer', name)
  const longest = maxNameLength - jobSuffix.length
  if (name.length > longest) throw invalidInput('name', `can have at most ${longest} characters`)
}

function assertOptions(options: Options): void {
  if (!isObject(options as unknown))
    throw invalidInput('options', 'must be an object: `app.consumer(name, { on }, handler)`')
  const { on, db, reset, batchSize, timeoutMs, maxAttempts, backoff } = options
  if (typeof on?.stream !== 'string')
    throw invalidInput('on', "must come from one stream: `orders.on('order.placed', 'order.paid')`")
  assertFields(on, selectionFields, 'on.')
  if (db !== undefined) assertTransactionSource(db)
  if (reset !== undefined && typeof reset !== 'function') throw invalidInput('reset', 'must be a function')
  if (typeof (options.sendsInReplay ?? false) !== 'boolean')
    throw invalidInput('sendsInReplay', 'must be true or false')
  if (batchSize !== undefined) assertInteger(batchSize, 'batchSize', 1, 1000)
  if (timeoutMs !== undefined) assertInteger(timeoutMs, 'timeoutMs', 1, 86_400_000)
  if (maxAttempts !== undefined) assertInteger(maxAttempts, 'maxAttempts', 1, 100)
  if (backoff === undefined) return
  if (!isObject(backoff as unknown)) throw invalidInput('backoff', 'must be an object')
}
