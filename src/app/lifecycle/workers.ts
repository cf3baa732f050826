import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Dispatcher } from '../../runtime/host/dispatcher.ts'
import type { StopOrder } from '../../base/ports/stop-order.ts'
import { isSameChoice, jobsToRun, type ChosenJobs } from './chosen-jobs.ts'
import type { Connections } from './connections.ts'
import { detached, withDetachedWake } from './detach.ts'
import type { Platform } from './platform.ts'
import { replaceStarted } from './replace-started.ts'

/** The long-lived process of an app, which runs one revision of its declarations. Calls must not overlap. */
export class Workers {
  /** Undefined: the app isn't started. */
  running: Dispatcher | undefined
  /** The jobs of the last start that has succeeded. */
  chosen: ChosenJobs
  readonly #process: Platform['process']
  #revision = 0

  constructor({ process }: Platform) {
    this.#process = process
  }

  /**
   * Replaces the workers of another revision, with other jobs, or of another copy of the app. If it fails, those keep running.
   *
   * @throws CONFLICT if the runtime has no long-lived processes; what `App.start` throws
   */
  async start(revision: number, chosen: ChosenJobs, open: () => Connections): Promise<void> {
    const process = this.#process
    if (this.running !== undefined && this.#revision === revision && isSameChoice(this.chosen, chosen)) return
    if (process === undefined)
      throw new MillraceError(
        'CONFLICT',
        'app.start() needs a long-lived process: in a serverless function, use an adapter or app.fetch',
      )
    const { identity, deployment: kept, forProcess } = open()
    const resources = forProcess()
    kept.noteStart()
    await replaceStarted(resources, identity, async () => {
      const deployment = await kept.get()
      const jobs = jobsToRun(deployment, chosen)
      const running = withDetachedWake(await detached(() => process.start(resources, deployment, jobs)))
      const previous = this.running
      const before = previous === undefined ? [] : [...(this.chosen ?? deployment.jobs.keys())]
      const stoppedJobs = before.filter((job) => !jobs.has(job))
      if (stoppedJobs.length > 0)
        resources.ports.log.warn(
          { stoppedJobs },
          'The app was started again with other jobs, so this process no longer runs these. To run them too, list all in one call',
        )
      this.chosen = chosen
      this.running = running
      this.#revision = revision
      await previous?.stop?.()
      return {
        deployment,
        isRunning: () => this.running === running,
        stop: () => this.stop(undefined, running),
      }
    })
  }

  async stop(order?: StopOrder, running: Dispatcher | undefined = this.running): Promise<void> {
    const stopping = running?.stop?.(order)
    await (order?.until('save', stopping) ?? stopping)
    if (this.running === running) this.running = undefined
  }
}
