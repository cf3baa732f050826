import type { NewRunToken } from '../../base/api/job.ts'
import type { RunAddress } from '../../base/api/run.ts'
import type { CreatedToken } from '../../base/api/token.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { issueRunToken } from '../../server/http/issue-token.ts'
import { issuerOf } from '../streams/links.ts'
import { findRun } from './runs.ts'
import type { Runtime } from '../lifecycle/runtime.ts'

/** An id needn't exist yet, so that it works before the run's transaction has committed. */
export async function runToken(
  runtime: Runtime,
  job: string,
  run: RunAddress,
  options: NewRunToken = {},
): Promise<CreatedToken> {
  if ('tenant' in Object(options))
    throw invalidInput('tenant', "is no option of a run's token: get the run, and compare its `tenant` first")
  const issuer = issuerOf(runtime)
  const id = typeof run === 'number' ? assertInteger(run, 'id', 0) : (await findRun(runtime, job, run))?.id
  if (id === undefined)
    throw new MillraceError('NOT_FOUND', `the job "${job}" has no run with this dedupe key`)
  return issueRunToken(issuer, { job, id }, options)
}
