import type { Calls } from '../../postgres/db/calls.ts'
import type { PlainCalls } from '../../postgres/db/held-call.ts'
import type { Db } from '../../postgres/db/port.ts'
import { assertNoIdempotencyKey } from '../../base/errors/assert.ts'
import { cancelAllRuns, cancelRun, retryRun, signalRun } from '../../work/steps/control-runs.ts'
import { getRun } from '../../work/steps/get-run.ts'
import { savedText } from '../../work/steps/limits.ts'
import { assertSignalValue } from './job-signals.ts'
import type { Outputs, Runs } from './job-types.ts'
import { listJobRuns } from './list-runs.ts'
import { assertNoTx } from './misplaced-tx.ts'
import type { Declared } from '../lifecycle/declared.ts'
import type { Warner } from '../../base/errors/misspelled-tenant.ts'
import { warnOfUndefinedTenant } from '../../base/errors/unknown-options.ts'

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

export function createRuns(db: Db, log: Warner, { jobs }: Declared, job: string): PlainRuns {
  return {
    get: (run, options) => getRun(db, job, run, options),
    list(query, options) {
      warnOfUndefinedTenant(log, `${job}.list`, query)
      return listJobRuns(db, job, query, options)
    },
    async signal(run, name, value, options) {
      assertNoTx(value, 'value', 'signal(run, name, ')
      assertNoIdempotencyKey(options)
      const text = savedText(value, 'value')
      assertSignalValue(jobs.get(job)?.signals, name, text)
      return (await signalRun(db, job, run, name, text, options)) === 'accepted'
    },
    cancel: (run, options) => cancelRun(db, job, run, options),
    cancelAll: (selection, options) => cancelAllRuns(db, job, selection, options),
    retry: (run, options) => retryRun(db, job, run, options),
  }
}
