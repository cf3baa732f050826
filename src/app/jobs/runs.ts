import type { Calls } from '../../postgres/db/calls.ts'
import type { PlainCalls } from '../../postgres/db/held-call.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import type { Run, RunAddress } from '../../base/api/run.ts'
import { afterRouting, type CalledJob } from '../../work/steps/await-routing.ts'
import { cancelAllRuns, cancelRun, retryRun, signalRun } from '../../work/steps/control-runs.ts'
import { getRun } from '../../work/steps/get-run.ts'
import { savedText } from '../../work/steps/limits.ts'
import { assertSignalValue } from './job-signals.ts'
import type { Outputs, Runs } from './job-types.ts'
import { listJobRuns } from './list-runs.ts'
import { assertNoTx } from './misplaced-tx.ts'
import type { Runtime } from '../lifecycle/runtime.ts'

type PlainRuns = PlainCalls<
  Omit<Runs, keyof Outputs | 'token' | 'result'>,
  'signal' | 'cancel' | 'cancelAll' | 'retry'
>

/** The writes also wake if nothing has changed: they may repeat a call that ended between its commit and its wake. */
export const runCalls: Calls<PlainRuns> = {
  signal: { options: 3, wakes: 'queues' },
  cancel: { options: 1, wakes: 'queues' },
  cancelAll: { options: 1, wakes: 'queues' },
  retry: { options: 1, wakes: 'queues' },
  get: { options: 1, skipsDeclarations: true },
  list: { options: 1, skipsDeclarations: true },
}

function calledJob(runtime: Runtime, job: string): CalledJob {
  const { db, ports, routerOf } = runtime.path.open()
  return { db, job, clock: ports.clock, router: routerOf(job), mayWait: !runtime.isInTest }
}

/** `job.get` */
export function findRun(
  runtime: Runtime,
  job: string,
  run: RunAddress,
  options?: TxOption,
): Promise<Run | undefined> {
  const called = calledJob(runtime, job)
  return afterRouting(called, run, options, (at) => getRun(called.db, job, at, options))
}

export function createRuns(runtime: Runtime, db: Db, job: string): PlainRuns {
  const called = (): CalledJob => calledJob(runtime, job)
  return {
    get: (run, options) => findRun(runtime, job, run, options),
    list: (query, options) => listJobRuns(db, job, query, options),
    async signal(run, name, value, options) {
      assertNoTx(value, 'value', 'signal(run, name, ')
      const text = savedText(value, 'value')
      assertSignalValue(runtime.declared.jobs.get(job)?.signals, name, text)
      const outcome = await afterRouting(called(), run, options, (at) =>
        signalRun(db, job, at, name, text, options),
      )
      return outcome === 'accepted'
    },
    cancel: (run, options) => afterRouting(called(), run, options, (at) => cancelRun(db, job, at, options)),
    cancelAll: (selection, options) => cancelAllRuns(db, job, selection, options),
    retry: (run, options) => afterRouting(called(), run, options, (at) => retryRun(db, job, at, options)),
  }
}
