import type { Run, RunList } from '../../base/api/run.ts'
import { changeMessages } from '../../postgres/db/after-commit.ts'
import type { PlainCalls } from '../../postgres/db/held-call.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { assertNoIdempotencyKey } from '../../base/errors/assert.ts'
import { cancelAllRuns, cancelRun, retryRun, signalRun } from '../../work/steps/control-runs.ts'
import { getRun } from '../../work/steps/get-run.ts'
import { savedText } from '../../work/steps/limits.ts'
import type { Saved } from '../../work/steps/step.ts'
import { assertSignalValue } from './job-signals.ts'
import type { Runs } from './job-types.ts'
import { listJobRuns } from './list-runs.ts'
import { assertNoTx } from './misplaced-tx.ts'
import { createOutputs } from './run-outputs.ts'
import { runToken } from './run-token.ts'
import type { Runtime } from '../lifecycle/runtime.ts'

const writes = ['signal', 'cancel', 'cancelAll', 'retry'] as const

export function createRuns<Result>(runtime: Runtime, job: string): Runs<Result> {
  async function change<Answer>(
    options: TxOption | undefined,
    write: (db: Db) => Promise<Answer>,
  ): Promise<Answer> {
    const { db } = runtime.open()
    // reported also if nothing has changed: this may repeat a call that ended between its commit and its wake
    return runtime.afterDeclaring(options, () => changeMessages(db, options, () => write(db)))
  }
  const calls: PlainCalls<Runs<Result>, (typeof writes)[number]> = {
    ...createOutputs(runtime, job),
    get: async (run, options) =>
      (await getRun(runtime.open().db, job, run, options)) as Run<Saved<Result>> | undefined,
    list: async (query, options) =>
      (await listJobRuns(runtime.open().db, job, query, options)) as RunList<Saved<Result>>,
    signal: (run, name, value, options) =>
      change(options, async (db) => {
        assertNoTx(value, 'value', 'signal(run, name, ')
        assertNoIdempotencyKey(options)
        const text = savedText(value, 'value')
        assertSignalValue(runtime.declared.jobs.get(job)?.signals, name, text)
        return (await signalRun(db, job, run, name, text, options)) === 'accepted'
      }),
    token: (run, options) => runToken(runtime, job, run, options),
    cancel: (run, options) => change(options, (db) => cancelRun(db, job, run, options)),
    cancelAll: (selection, options) => change(options, (db) => cancelAllRuns(db, job, selection, options)),
    retry: (run, options) => change(options, (db) => retryRun(db, job, run, options)),
  }
  return runtime.batchable(calls, writes) as Runs<Result>
}
