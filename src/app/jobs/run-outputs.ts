import type { OutputPage } from '../../base/api/output.ts'
import type { RunAddress } from '../../base/api/run.ts'
import { followOutput } from '../../client/follow-output.ts'
import type { Db } from '../../postgres/db/port.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { createLiveRuns, maxPosition, type ReadLiveRun } from '../../server/http/live-runs.ts'
import type { Outputs } from './job-types.ts'
import { findRun } from './runs.ts'
import type { Runtime } from '../lifecycle/runtime.ts'

/** So the readers of all jobs share their statements. */
const readers = new WeakMap<Db, ReadLiveRun>()

export function createOutputs(runtime: Runtime, job: string): Outputs {
  function noRun(): never {
    throw new MillraceError('NOT_FOUND', `the job "${job}" has no such run`)
  }
  async function idOf(run: RunAddress): Promise<number> {
    if (typeof run === 'number') return assertInteger(run, 'id', 0)
    return (await findRun(runtime, job, run))?.id ?? noRun()
  }
  async function read(id: number, after: number): Promise<OutputPage> {
    assertInteger(after, 'after', 0, maxPosition)
    const { db, ports } = runtime.open()
    const reader = readers.get(db) ?? readers.set(db, createLiveRuns(db, ports.clock, 'process')).get(db)!
    return (await reader({ job, id, after, withResult: false }))?.output ?? noRun()
  }
  return {
    async *output(run, options = {}) {
      const id = await idOf(run)
      yield* followOutput((after) => read(id, after), runtime.open().ports.clock, options)
    },
    async readOutput(run, options = {}) {
      return read(await idOf(run), options.after ?? 0)
    },
  }
}
