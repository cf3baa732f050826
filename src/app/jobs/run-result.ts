// `job.result` (R24). Each call reads its run until it has ended, in statements that all calls share. With LISTEN, it marks the
// run and rests until its wake. Otherwise, it polls.
import type { RunAddress } from '../../base/api/run.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { storeClosed } from '../../postgres/db/drivers/store-closed.ts'
import { isInsideTransaction } from '../../postgres/db/open-transaction.ts'
import type { Db } from '../../postgres/db/port.ts'
import { shareRead } from '../../postgres/db/share-read.ts'
import { savedValue } from '../../work/steps/limits.ts'
import {
  readResults,
  type AwaitedRun,
  type FoundResult,
  type RunResult,
} from '../../work/steps/read-results.ts'
import { keyOfRun, severalTenants, type RunKey } from '../../work/steps/run-address.ts'
import type { Attached, BriefListener } from '../lifecycle/brief-listener.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { untilAborted } from './until-aborted.ts'

/** The least time between two statements. */
const gapMs = 20
/** Shorter runs need no LISTEN connection, no mark and no notification. */
const listenAfterMs = 100
/** Powers of two, so that the polls of all calls fall on the same instants. A function is billed for each request. */
const pollMs = { process: 32, function: 128, longest: 1_024 }

type Read = (run: AwaitedRun) => Promise<FoundResult | 'outage'>

/** So the calls of all jobs share their statements. */
const readers = new WeakMap<Db, Read>()

/** @throws like `Runs.result` */
export async function runResult(
  runtime: Runtime,
  job: string,
  address: RunAddress,
  options: { signal?: AbortSignal | undefined } = {},
): Promise<unknown> {
  const key = keyOfRun(job, address)
  if (isInsideTransaction(runtime.open().db.drizzle))
    throw invalidInput('result', "can't wait inside a transaction: call it after the commit")
  const { id, state, result, error } = await untilAborted('the result', options.signal, (signal) =>
    awaitEnd(runtime, job, key, signal),
  )
  if (state === 'succeeded') return savedValue(result)
  const what = `run ${id} of the job "${job}" ${state === 'failed' ? 'has failed' : 'was cancelled'}`
  throw new MillraceError('RUN_FAILED', error === null ? what : `${what}: ${error}`, {
    details: { job, run: id, state },
    cause: error === null ? undefined : new Error(error),
  })
}

async function awaitEnd(
  runtime: Runtime,
  job: string,
  key: RunKey,
  signal?: AbortSignal,
): Promise<RunResult> {
  const { listener, ports, routerOf } = runtime.connect()
  const { clock } = ports
  const startedAt = clock.now()
  let attached: Attached | undefined
  let through: number | undefined
  let mayGive: boolean | undefined
  if (runtime.isInTest) await runtime.runDueInTest()
  try {
    for (;;) {
      signal?.throwIfAborted()
      if (listener?.isClosed) throw storeClosed()
      const ageMs = clock.now() - startedAt
      if (listener && key.id !== null && ageMs >= listenAfterMs)
        attached ??= attach(runtime, listener, key.id)
      const mode = attached?.mode()
      const run = await readerOf(runtime)({ job, ...key, wantsWake: mode === 'listening', through })
      if (run === 'unknown') throw noRun(job)
      if (run === 'several') throw severalTenants()
      if (run === 'again') continue
      if (typeof run === 'number') {
        through = run
        const router = routerOf(job)
        if (await router?.route()) continue
        // an open transaction must not hold up the calls for other keys
        const question = {
          dedupeKey: key.dedupeKey!,
          tenant: key.tenant,
          through: String(run),
          isOver: () => false,
        }
        mayGive ??= await router?.mayGive(question).catch(() => undefined)
        if (mayGive === false) {
          through = 0
          continue
        }
      }
      const isFound = typeof run === 'object'
      if (isFound) {
        if (run.state === 'succeeded' || run.state === 'failed' || run.state === 'cancelled') return run
        // a later run may take the dedupe key
        key = { id: run.id, dedupeKey: null, tenant: null }
      }
      const expectsWakes = listener && isFound && mode !== 'polling' && mode !== 'degraded'
      const pauseMs = expectsWakes ? pollMs.process : pauseAt(ageMs)
      const willWake = mode === 'listening' && isFound && run.willWake
      const dueInMs = willWake ? Infinity : pauseMs - (clock.now() % pauseMs)
      if (attached === undefined) await sleep(clock, dueInMs, signal)
      else if ((await attached.waker.wait({ dueInMs, signal })) === 'aborted') {
        // the app's workers may have stopped, and their LISTEN with them
        attached.waker.close()
        attached = undefined
      }
    }
  } finally {
    attached?.waker.close()
  }
}

/** At most half of the time that a call has waited. */
function pauseAt(ageMs: number): number {
  return Math.min(Math.max(2 ** Math.floor(Math.log2(ageMs / 2)), pollMs.function), pollMs.longest)
}

/** A started app already has a connection that listens. */
function attach({ running }: Runtime, listener: BriefListener, id: number): Attached {
  if (!running?.api?.attach || running.api.shutdown?.aborted) return listener.attach(`r${id}`)
  return { waker: running.api.attach(`r${id}`), mode: () => running.mode!() }
}

function readerOf(runtime: Runtime): Read {
  const { db, ports } = runtime.open()
  if (readers.has(db)) return readers.get(db)!
  const { clock, log } = ports
  let sentAt = -Infinity
  let isDown = false
  const reader: Read = shareRead<AwaitedRun, Awaited<ReturnType<Read>>>({
    clock,
    maxItems: 1_000,
    // a millisecond lets the calls of one instant join. A test may have faked the timers.
    dueAt: () => (runtime.isInTest ? -Infinity : Math.max(clock.now() + 1, sentAt + gapMs)),
    async read(runs) {
      sentAt = clock.now()
      try {
        const found = await readResults(db, runs)
        isDown = false
        return found
      } catch (err) {
        if (!isMillraceError(err) || !err.retryable) throw err
        if (!isDown) log.warn({ err }, 'Could not read the results of runs; trying again')
        isDown = true
        return runs.map(() => 'outage')
      }
    },
  })
  readers.set(db, reader)
  return reader
}

function noRun(job: string): MillraceError {
  return new MillraceError(
    'NOT_FOUND',
    `the job "${job}" has no such run: it was deleted or never sent, or its transaction hasn't committed`,
  )
}
