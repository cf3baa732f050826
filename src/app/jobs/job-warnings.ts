import type { Log } from '../../base/ports/ports.ts'
import type { JobEvent } from '../../work/jobs/event-of.ts'
import { endHookSuffix } from '../../work/queues/run-headers.ts'
import type { JobOptions, RunOptions } from './job-types.ts'

/** Mistakes that fail nothing, so nobody would notice them. A process logs each of them once for a job. */
export interface JobWarnings {
  /** For the job's own name. */
  checkDeclared(): void
  /** For a run that is sent, called or scheduled, which `runOptions` never sees. Absent: nothing can be missing. */
  checkSent: ((run: Pick<RunOptions, 'key' | 'dedupeKey'>) => void) | undefined
  /** For an event of `cancelOn` that has no key. */
  onKeyless(event: JobEvent): void
}

export function createJobWarnings(log: Log, job: string, options: JobOptions): JobWarnings {
  const toCheck = new Set(chosenKeys(options))
  let hasSeenKeyless = false
  function checkSent(run: Pick<RunOptions, 'key' | 'dedupeKey'>): void {
    for (const option of toCheck) {
      if (run[option] !== undefined) continue
      toCheck.delete(option)
      const loss = option === 'key' ? 'no limit for each key applies to it' : 'it is not deduplicated'
      log.warn(
        { job, option },
        `A run that was sent, called or scheduled has no ${option}, so ${loss}. runOptions only applies to events. Pass one, or publish an event`,
      )
    }
  }
  return {
    checkDeclared() {
      if (job.endsWith(endHookSuffix))
        log.warn(
          { job },
          `The job "${job}" is named like the onEnd of another, whose endings it would get. Rename it`,
        )
    },
    checkSent: toCheck.size > 0 ? checkSent : undefined,
    onKeyless({ stream, type, offset }) {
      if (hasSeenKeyless) return
      hasSeenKeyless = true
      log.warn(
        { job, stream, type, offset },
        'An event of cancelOn has no key, so it cancels no run. Publish it with the key of the runs, or return that from cancelKey',
      )
    },
  }
}

/** The keys that runs get from events. `runOptions` can't be called without one, so its text has to tell. */
function chosenKeys(options: JobOptions): ('key' | 'dedupeKey')[] {
  const { on, runOptions, keyConcurrency, keyRateLimit } = options
  if (on === undefined) return []
  const text = String(runOptions)
  // without a setting, the runs of a key go one at a time
  const limitsKeys = keyConcurrency !== Infinity && (Boolean(keyConcurrency) || /[\s{,]key ?[:,}]/.test(text))
  const shared = [options.limit ?? []].flat().some(({ options: of }) => of.keyConcurrency || of.keyRateLimit)
  return [
    ...(keyRateLimit || limitsKeys || shared ? (['key'] as const) : []),
    ...(text.includes('dedupeKey') ? (['dedupeKey'] as const) : []),
  ]
}
