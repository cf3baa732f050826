import type { Ports } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { Agenda } from './agenda.ts'

/** When a notifier closes its connection, so that an idle database can sleep. */
export interface SleepOptions {
  /** Sleep after this much time with nothing to do, if nothing is due within the same time. */
  afterMs: number
  /** The longest sleep. After that, it checks for work even if nobody rang. */
  maxMs: number
}

/**
 * For this long after a ring, or after losing the connection during work, keep trying to reach the database.
 */
const insistMs = 60_000
/** The same after waking up for something due, where nobody notices a delay of a minute. */
const insistWhenDueMs = 10_000
/** The sleep after a failed attempt to connect. Doubles with each further one. */
const firstNapMs = 60_000

/** Alternates between being awake and sleeping. */
export interface SleepCycle {
  /** It woke up by itself, because something was due or the longest sleep was over. */
  readonly unasked: boolean
  /** Starts to be awake. The signal aborts when there is no more reason to be. */
  wakeUp(end: AbortSignal): AbortSignal
  /** The connection works. */
  stood(): void
  /** There is no connection, or it was lost. Goes to sleep, unless there is a reason to try again at once. */
  failed(): void
  /** Resolves when something is due, on `stir`, after `maxMs`, or at the end. */
  nap(end: AbortSignal): Promise<void>
  /** Somebody needs wakes or has news. Ends the sleep, and keeps trying to connect for a while. */
  stir(): void
}

/** The options of {@link createSleepCycle}. */
export interface SleepCycleSetup extends SleepOptions {
  clock: Ports['clock']
  agenda: Agenda
  /** Called before it goes to sleep and closes the connection. */
  onSleep: () => void
}

/** One period of being awake. */
interface Turn {
  awake: AbortController
  end: AbortSignal
  /** It is already waiting to become idle. */
  watched: boolean
  /** See {@link SleepCycle.unasked}. */
  unasked: boolean
}

export function createSleepCycle(setup: SleepCycleSetup): SleepCycle {
  const { clock, agenda } = setup
  let turn: Turn = { awake: new AbortController(), end: AbortSignal.abort(), watched: true, unasked: false }
  /** Aborts to end a sleep early; undefined before the first one. */
  let asleep: AbortController | undefined
  let insistUntil = 0
  let standing = false
  let failures = 0

  const insist = (ms = insistMs): void => void (insistUntil = clock.now() + ms)

  function endTurn({ awake }: Turn): void {
    if (awake.signal.aborted) return
    asleep = new AbortController()
    setup.onSleep()
    awake.abort()
  }

  /** Starts when the connection works: the time it takes to connect isn't idle time. */
  function watchIdle(mine: Turn): void {
    if (mine.watched) return
    mine.watched = true
    // stay awake long enough to check everything
    agenda.active()
    void awaitIdle(setup, AbortSignal.any([mine.end, mine.awake.signal])).then(() => {
      if (!mine.end.aborted) endTurn(mine)
    })
  }

  /** If the database keeps failing, try less and less often, but don't give up on what is due there. */
  function napMs(): number {
    if (failures > 0) return Math.min(setup.maxMs, firstNapMs * 2 ** (failures - 1))
    return Math.min(agenda.nextDueAt - clock.now(), agenda.hasLoops ? setup.maxMs : Infinity)
  }

  return {
    get unasked() {
      return turn.unasked
    },
    wakeUp(end) {
      const unasked = asleep !== undefined && !asleep.signal.aborted
      turn = { awake: new AbortController(), end, watched: false, unasked }
      standing = false
      insist(unasked ? insistWhenDueMs : insistMs)
      return AbortSignal.any([end, turn.awake.signal])
    },
    stood() {
      standing = true
      failures = 0
      watchIdle(turn)
    },
    failed() {
      if (standing) {
        standing = false
        turn.unasked = false
        insist()
        // anything missed here is found by the next check
        if (agenda.resting) endTurn(turn)
      } else if (clock.now() >= insistUntil) {
        failures += 1
        endTurn(turn)
      }
    },
    nap: (end) =>
      sleepLong(clock, clock.now() + napMs(), AbortSignal.any(asleep ? [end, asleep.signal] : [end])),
    stir() {
      insist()
      turn.unasked = false
      asleep?.abort()
    },
  }
}

/**
 * Resolves when there was nothing to do for `afterMs` and nothing is due within the same time, or at the end.
 */
function awaitIdle({ clock, agenda, afterMs }: SleepCycleSetup, end: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    let timer: ReturnType<typeof clock.setTimeout> | undefined
    const disarm = (): void => {
      if (timer !== undefined) clock.clearTimeout(timer)
      timer = undefined
    }
    const settle = (): void => {
      disarm()
      off()
      end.removeEventListener('abort', settle)
      resolve()
    }
    const check = (): void => {
      disarm()
      const now = clock.now()
      // something is in progress, or due soon: the next change calls this again
      if (agenda.nextDueAt - now <= afterMs) return
      const idleAt = agenda.activeAt + afterMs
      if (idleAt <= now) settle()
      else timer = clock.setTimeout(check, idleAt - now)
    }
    const off = agenda.onChange(check)
    end.addEventListener('abort', settle)
    if (end.aborted) settle()
    else check()
  })
}

/** Like `sleep`, but for longer than the maximum of a timer. */
async function sleepLong(clock: Ports['clock'], until: number, end: AbortSignal): Promise<void> {
  while (!end.aborted && clock.now() < until) await sleep(clock, until - clock.now(), end)
}
