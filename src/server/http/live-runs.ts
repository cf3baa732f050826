import type { OutputPage } from '../../base/api/output.ts'
import type { Run } from '../../base/api/run.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { shareRead } from '../../postgres/db/share-read.ts'
import { getRun, getRunStates, type RunWithOutput, type WantedRun } from '../../work/steps/get-run.ts'

/** The time between two statements, once {@link burst} of them have come faster than that. */
const paceMs = 500
const burst = 20
/**
 * While output flows: the time between two statements, and the pause that readers make between two requests. A function
 * is billed for each request.
 */
const flowing = { process: { paceMs: 40, pauseMs: 50 }, function: { paceMs: 100, pauseMs: 200 } }
/** How long output counts as flowing after a statement has found some. */
const flowsForMs = 2_000
/** With the largest progress, that is 32 MiB. */
const maxRuns = 500
/** That of an `integer`. */
export const maxPosition: number = 2 ** 31 - 1

/** Reads a run; undefined: there is none, or `accepts` refuses it. @param withResult default: true */
export type ReadLiveRun = (
  run: WantedRun & { withResult?: boolean; accepts?: (run: RunWithOutput) => boolean },
) => Promise<(Run & { output?: OutputPage }) | undefined>

/**
 * Reads runs for the pages that poll them. With a few pages, each request has its own statement. With many, requests wait
 * for up to half a second and share one, or less long while output flows. The answer is never older than the request.
 */
export function createLiveRuns(db: Db, clock: Clock, host: keyof typeof flowing = 'function'): ReadLiveRun {
  const fast = flowing[host]
  /** When the statements so far would have been sent at the steady pace. */
  let pacedUntil = -Infinity
  let flowsUntil = -Infinity
  let lastSentAt = -Infinity

  function dueAt(): number {
    const now = clock.now()
    if (now < flowsUntil) return lastSentAt + fast.paceMs
    const at = Math.min(pacedUntil - burst * paceMs, now + paceMs)
    pacedUntil = Math.max(now, Math.min(pacedUntil, now + (burst + 1) * paceMs)) + paceMs
    return at
  }

  async function read(runs: readonly WantedRun[]): Promise<(RunWithOutput | undefined)[]> {
    lastSentAt = clock.now()
    const found = await getRunStates(db, runs)
    if (found.some((run) => run?.endedAt === null && run.output?.parts.length))
      flowsUntil = clock.now() + flowsForMs
    return found
  }

  const readShared = shareRead({ clock, maxItems: maxRuns, dueAt, read })
  return async ({ withResult = true, accepts, ...run }) => {
    const found = await readShared(run)
    if (found === undefined || accepts?.(found) === false) return undefined
    const { output, linksRevokedAt: _, ...state } = found
    // a result may be large, and a page only asks for it once
    const needsResult = withResult && state.state === 'succeeded' && output?.hasMore !== true
    const whole = needsResult ? await getRun(db, run.job, run.id) : state
    if (whole === undefined || output === undefined) return whole
    const ended = state.endedAt !== null && !output.hasMore
    return { ...whole, output: { ...output, ended, pauseMs: fast.pauseMs } }
  }
}
