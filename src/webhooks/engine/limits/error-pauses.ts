import { lru } from 'tiny-lru'
import { isMillraceError } from '../../../base/errors/millrace-error.ts'
import type { Ports } from '../../../base/ports/ports.ts'

/** How long a webhook pauses while its database calls keep failing. */
export interface ErrorPauses {
  /**
   * Logs the failure: the first time at once, then less and less often.
   *
   * @returns how many milliseconds the webhook pauses
   */
  pauseAfter(error: unknown, webhookId: string): number
}

/** After an outage, the database is used again within a second. */
const shortestPauseMs = 1_000
/** Problems that only an operator can solve are retried once a minute. */
const longestPauseMs = 60_000
const shortestSilenceMs = 60_000
const longestSilenceMs = 3_600_000
/** A problem is over if it hasn't come back for this long after its pause. */
const overAfterMs = 10_000
/** How many webhooks in trouble are remembered. */
const kept = 10_000

interface Trouble {
  pauseMs: number
  lastAt: number
  silentUntil: number
  silenceMs: number
}

export function createErrorPauses({ clock, log }: Pick<Ports, 'clock' | 'log'>): ErrorPauses {
  const known = lru<Trouble>(kept)

  function recall(id: string, now: number): Trouble {
    const trouble = known.get(id)
    if (trouble !== undefined && now - trouble.lastAt <= trouble.pauseMs + overAfterMs) return trouble
    return { pauseMs: shortestPauseMs / 2, lastAt: now, silentUntil: now, silenceMs: shortestSilenceMs / 2 }
  }

  return {
    pauseAfter(error, webhookId) {
      const now = clock.now()
      const code = isMillraceError(error) ? error.code : 'INTERNAL'
      const id = `${webhookId} ${code}`
      const trouble = recall(id, now)
      trouble.lastAt = now
      // an unreachable database may be back at any moment, but an offset beyond the stream's end stays a problem
      trouble.pauseMs =
        code === 'OFFSET_AHEAD' ? Math.min(trouble.pauseMs * 2, longestPauseMs) : shortestPauseMs
      if (now >= trouble.silentUntil) {
        trouble.silenceMs = Math.min(trouble.silenceMs * 2, longestSilenceMs)
        trouble.silentUntil = now + trouble.silenceMs
        log.warn({ err: error, webhookId }, code === 'OFFSET_AHEAD' ? restored : waiting)
      }
      known.set(id, trouble)
      return trouble.pauseMs
    },
  }
}

const waiting = 'A webhook is waiting for the database'
const restored =
  'A webhook is ahead of the database, which may have been restored: run `millrace migrate`, so that it misses no new events. To send earlier ones, use `millrace webhooks seek`'
