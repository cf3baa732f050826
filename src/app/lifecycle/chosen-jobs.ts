import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { Log } from '../../base/ports/ports.ts'
import type { Deployment } from '../../work/jobs/deployment.ts'
import type { Declared } from './declared.ts'
import { assertCallbackOptions } from './callback-options.ts'

/** On a consumer's handle: the name of its job. Registered, like `runtimeKey`. */
export const jobNameKey = Symbol.for('millrace.job')

/** The options of `app.start` and `startWithServer`. */
export interface StartOptions {
  /**
   * The jobs that this process runs, with their hooks, as `app.job` has returned them, and the consumers of `app.consumer`.
   * Default: all, also those that are declared later.
   *
   * Declare every job in every process. Whatever this list has, the process delivers webhooks, fires all crons and
   * starts the runs for all events. A job that a run calls needs a process that runs it, too.
   */
  jobs?: readonly { readonly name: string }[] | undefined
}

/** The names of the jobs that a process runs, without those of their hooks. Undefined: all. */
export type ChosenJobs = ReadonlySet<string> | undefined

/**
 * @param given anything if `start` is a callback, such as that of a promise or a test's hook
 * @throws INVALID_INPUT
 */
export function readChosenJobs(given: unknown, declared: Declared): ChosenJobs {
  if (typeof given !== 'object' || given === null) return undefined
  if ([given].flat().some((item) => nameIn(declared, item) !== undefined))
    throw invalidInput('options', 'must be an object with the jobs: `app.start({ jobs: [video] })`')
  assertCallbackOptions<StartOptions>(given, { jobs: 1 })
  const { jobs } = given as StartOptions
  if (jobs === undefined) return undefined
  if (!Array.isArray(jobs)) throw invalidInput('jobs', 'must be a list of jobs, such as `[video]`')
  return new Set(
    Array.from(jobs, (job: unknown, index) => {
      const name = nameIn(declared, job)
      if (name !== undefined) return name
      throw invalidInput(`jobs[${index}]`, 'must be a job of this app, as `app.job` has returned it')
    }),
  )
}

/** By name, because a hot reload or another bundle makes other handles. */
function nameIn({ jobs }: Declared, job: unknown): string | undefined {
  const handle = job as { name?: string; [jobNameKey]?: string } | null | undefined
  const name = handle?.[jobNameKey] ?? handle?.name
  return name !== undefined && jobs.get(name) !== undefined ? name : undefined
}

/** For an app that starts no workers, because its platform is serverless. */
export function warnOfDrains(chosen: ChosenJobs, log: Log): void {
  if (chosen !== undefined)
    log.warn({}, 'The option `jobs` has no effect here: a serverless app runs all jobs that it declares')
}

export function isSameChoice(one: ChosenJobs, other: ChosenJobs): boolean {
  if (one === undefined || other === undefined) return one === other
  return one.size === other.size && [...one].every((name) => other.has(name))
}

/** The chosen jobs of a deployment, and those that run their `onEnd`. */
export function jobsToRun({ jobs }: Deployment, chosen: ChosenJobs): Deployment['jobs'] {
  if (chosen === undefined) return jobs
  const hooks = new Set(Array.from(chosen, (name) => jobs.get(name)?.endHook))
  return new Map([...jobs].filter(([name]) => chosen.has(name) || hooks.has(name)))
}
