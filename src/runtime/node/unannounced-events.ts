import type { Log } from '../../base/ports/ports.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'

/** A younger event's ring may still be on its way, and a schedule may have published it on waking. */
const ringMs = 5_000

/** Notices events that waited for a sleeping process, because nobody rang its doorbell. */
export interface UnannouncedEvents {
  follow(notifier: Pick<Notifier, 'onMode' | 'onWake'>): void
  onRing(): void
  /** The process has looked for events, at this time of the database. */
  onLook(databaseMs: number): void
  /** Warns at most once for each sleep. */
  onAttempt(event: { type: string; publishedAt: Date }): void
}

/**
 * An event is unannounced if it was published between two looks with a sleep, but no ring, between them. Its age alone
 * proves nothing: it may have waited for its transaction, for a retry, or for the database.
 */
export function watchUnannouncedEvents(log: Pick<Log, 'warn'>): UnannouncedEvents {
  let lookedAtMs = Infinity
  let hasSlept = false
  let wasRung = false
  let silence: { fromMs: number; untilMs: number } | undefined

  return {
    follow(notifier) {
      notifier.onMode((mode) => void (hasSlept ||= mode === 'sleeping'))
      // a transaction that began during the sleep may only have committed now
      notifier.onWake((subject) => {
        if (subject.startsWith('s')) silence = undefined
      })
    },
    onRing() {
      wasRung = true
      silence = undefined
    },
    onLook(databaseMs) {
      if (hasSlept && !wasRung) silence = { fromMs: lookedAtMs, untilMs: databaseMs }
      lookedAtMs = databaseMs
      hasSlept = wasRung = false
    },
    onAttempt({ type, publishedAt }) {
      if (silence === undefined || publishedAt.getTime() <= silence.fromMs) return
      const waitedMs = silence.untilMs - publishedAt.getTime()
      if (waitedMs < ringMs) return
      silence = undefined
      log.warn(
        { type, waitedMs },
        'An event waited while this process slept, because nobody rang its doorbell. Remove MILLRACE_SLEEP, or ring after each commit: run `millrace ring` after SQL, and give apps MILLRACE_DOORBELL_URL',
      )
    },
  }
}
