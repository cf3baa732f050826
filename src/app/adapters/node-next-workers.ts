import { AsyncResource } from 'node:async_hooks'
import { createBackoff } from '../../base/ports/backoff.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { createTurns } from '../../base/ports/in-turn.ts'
import { runtimeOf, type Runtime } from '../lifecycle/runtime.ts'
import { completeCopy, endedJobs } from './next-copies.ts'
import { nextServer } from './next-server.ts'

/**
 * Runs the workers of one copy of an app. It resolves after the first try: a database that is down or not migrated
 * must not keep the rest of the site from starting.
 *
 * @param followsEdits each copy that is loaded later takes over, with the jobs of the files that it hasn't imported
 */
export function runWorkers(first: Runtime, followsEdits: boolean): Promise<void> {
  const inTurn = createTurns()
  const backoff = createBackoff({ minMs: 1_000, maxMs: 30_000 })
  let newest = first
  let started = first
  const reported = new Set<string>()

  async function start(runtime: Runtime): Promise<void> {
    if (runtime !== newest) return
    try {
      // not `close`, because requests may still use that copy. Its pools close when they are idle
      await started.stop()
      started = runtime
      await runtime.start()
      backoff.reset()
    } catch (error) {
      runtime.ports.log.error({ err: error }, 'Could not start jobs and webhooks; trying again')
      startLater(runtime, backoff.next())
    }
  }
  function startLater(runtime: Runtime, ms: number): void {
    void sleep(runtime.ports.clock, ms).then(() => inTurn(() => start(runtime)))
  }
  async function takeOver(runtime: Runtime): Promise<void> {
    const before = newest
    newest = runtime
    // its file hasn't declared the jobs yet
    await sleep(runtime.ports.clock, 0)
    const jobs = completeCopy(runtime.declared, before.declared).filter((job) => !reported.has(job))
    for (const job of jobs) reported.add(job)
    if (jobs.length > 0)
      runtime.ports.log.warn(
        { jobs },
        'A route has loaded the app without these jobs. They keep running their earlier code until a route imports their files. If you have deleted them, restart Next.js',
      )
    const ended = endedJobs(runtime.declared, before.declared)
    if (ended.length > 0)
      runtime.ports.log.warn(
        { jobs: ended },
        "A route has loaded the app with other jobs in the place of these, so they stop. If you haven't renamed them, import all files with jobs in instrumentation.ts, and restart Next.js",
      )
    await inTurn(() => start(runtime))
  }

  nextServer().copies.set(first.basePath, {
    running: () => started.running,
    fetch: (request) => started.fetch(request),
    // bound, so that handlers don't inherit the cookies and caches of the request that loads the copy
    onDefined: AsyncResource.bind((app: object) => {
      if (followsEdits) void takeOver(runtimeOf(app))
    }),
  })
  return inTurn(() => start(first))
}
