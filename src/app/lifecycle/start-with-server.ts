import { createBackoff } from '../../base/ports/backoff.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'
import type { App } from '../entries/define-app.ts'
import { warnOfDrains, type ChosenJobs, type StartOptions } from './chosen-jobs.ts'
import { warnOnLambda } from './frozen-workers.ts'
import { runtimeOf, type Runtime } from './runtime.ts'
import { finishBeforeExit } from './signals.ts'

/** Each started app, and what ends its tries. Global, because a hot reload may load this module again too. */
type Started = Map<Runtime, AbortController>

/**
 * `app.start()` for the process of a web framework. It resolves after the first try: if the database is down or not
 * migrated, it logs that and keeps trying, so the rest of your site works. On SIGTERM and SIGINT, running jobs get 8
 * seconds, or more if you call `app.close({ graceMs })` meanwhile. In a build and on a serverless platform, it does nothing.
 *
 * After a hot reload, the new code replaces the old workers. In development, every app with the same `basePath` counts
 * as an earlier copy, so give each of several apps its own.
 *
 * @throws INVALID_INPUT if it isn't an app, or `jobs` has something else than its jobs
 */
export function startWithServer(app: App<unknown>, options: StartOptions | undefined): Promise<void>
/** The same with all jobs. */
export function startWithServer(app: App<unknown>): Promise<void>
export async function startWithServer(app: App<unknown>, options?: StartOptions): Promise<void> {
  const runtime = runtimeOf(app)
  const chosen = runtime.choose(options)
  if (runtime.isServerless) return warnOfDrains(chosen, runtime.ports.log)
  if (!isInServer()) return warnOnLambda(runtime.ports.log)
  const started = startedApps()
  // after an edit, the old code must stop even if the new one can't start, or has another name
  const isReplaced = (other: Runtime): boolean =>
    other !== runtime && other.basePath === runtime.basePath && process.env.NODE_ENV === 'development'
  for (const other of started.keys()) if (isReplaced(other)) void stop(started, other)
  started.get(runtime)?.abort()
  const tries = new AbortController()
  started.set(runtime, tries)
  const ended = AbortSignal.any([tries.signal, runtime.closed])
  if (!(await tryStart(runtime, chosen))) void keepTrying(runtime, chosen, ended)
}

/** React Router and TanStack Start run the server's code to prerender pages, and Lambda freezes it between requests. */
function isInServer(): boolean {
  const env = globalThis.process?.env
  if (env === undefined || env.AWS_LAMBDA_FUNCTION_NAME) return false
  return env.IS_RR_BUILD_REQUEST !== 'yes' && env.TSS_PRERENDERING !== 'true'
}

function startedApps(): Started {
  return sharedByCopies('started-with-server', () => {
    const started: Started = new Map()
    finishBeforeExit(() => Promise.all(Array.from(started.keys(), (runtime) => stop(started, runtime))))
    return started
  })
}

/** Not `close`, because requests may still use the app. Its idle connections don't keep the process alive. */
function stop(started: Started, runtime: Runtime): Promise<void> {
  started.get(runtime)?.abort()
  return runtime
    .stop()
    .catch((err: unknown) => runtime.ports.log.error({ err }, 'Could not stop jobs and webhooks'))
    .finally(() => started.delete(runtime))
}

async function keepTrying(runtime: Runtime, chosen: ChosenJobs, ended: AbortSignal): Promise<void> {
  const backoff = createBackoff({ minMs: 1_000, maxMs: 30_000 })
  do await sleep(runtime.ports.clock, backoff.next(), ended)
  while (!ended.aborted && !(await tryStart(runtime, chosen)))
}

async function tryStart(runtime: Runtime, chosen: ChosenJobs): Promise<boolean> {
  try {
    await runtime.start(chosen)
    return true
  } catch (err) {
    runtime.ports.log.error({ err }, 'Could not start jobs and webhooks; trying again')
    return false
  }
}
