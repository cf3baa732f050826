import { warnOfRetry } from '../../base/ports/warn-of-retry.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { createWaker, type Polls, type Waker } from '../../base/ports/waker.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { mayHaveCommitted } from '../../postgres/db/may-have-committed.ts'

/** The result of one run of a recurring task. */
export interface TaskReport {
  /** Milliseconds until the next run; null: only after a wake. */
  nextDueInMs: number | null
  /** There was something to do. */
  active: boolean
  /** Its time ran out while it made progress, so the next run follows without `restMs`. */
  isBehind?: boolean
}

/** A task that runs again and again. */
export interface RecurringTask {
  /** Its name in the log. */
  name: string
  notifier: Pick<Notifier, 'mode' | 'onMode' | 'onWake' | 'agenda' | 'unasked'>
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  poll: Polls
  signal: AbortSignal
  /** Whether to run again after this wake. */
  concerns: (subject: string) => boolean
  /** Gets a function that triggers another run, for reasons without a wake. */
  onStart?: (wake: () => void) => void
  /** The shortest time between two runs. Default: 0. */
  restMs?: number
  /** The delay of the first run. Default: 0. */
  firstMs?: number
  /** @param isInDoubt a run since the last success may have committed, so this one has to wake whom that would have */
  run: (isInDoubt: boolean) => Promise<TaskReport>
}

/** The pause after an error. It doubles with each further failure. */
const errorPauseMs = 1_000

/**
 * Runs a task at the start, when it is due, and after wakes. If it fails, this is logged, and it is retried.
 * Resolves after the signal aborts. If nothing is due and wakes arrive, it does nothing.
 */
export async function recur(task: RecurringTask): Promise<void> {
  const { notifier, ports, signal, restMs = 0, firstMs = 0 } = task
  const seat = notifier.agenda.join()
  const waker = createWaker({ ports, polls: task.poll, modes: notifier, seat })
  let notBefore = ports.clock.now() + firstMs
  let isAsked = false
  const off = notifier.onWake((subject) => {
    // there is a wake for every write, and the next run serves them all
    if (isAsked && subject !== 'all') return
    // otherwise, each check would wake up the notifier again, which would cause another check
    const looked = subject === 'all' && notifier.unasked && ports.clock.now() < notBefore
    if (looked || !(subject === 'all' || task.concerns(subject))) return
    isAsked = true
    waker.wake()
  })
  task.onStart?.(waker.wake)
  const backoff = createBackoff({ minMs: errorPauseMs, maxMs: Math.max(task.poll.maxMs, errorPauseMs) })
  const run = loggingErrors(task)
  let dueAt: number | undefined = notBefore
  while (await untilRun(waker, { dueAt, notBefore, clock: ports.clock, signal })) {
    // also before the run, because a notifier that wakes up for it sends `all` immediately
    waker.forget()
    isAsked = false
    notBefore = ports.clock.now() + restMs
    const report = await run()
    if (report !== null) backoff.reset()
    const inMs = report === null ? backoff.next() : report.nextDueInMs
    notBefore = ports.clock.now() + (report?.isBehind === true ? 0 : restMs)
    dueAt = inMs === null ? undefined : ports.clock.now() + inMs
    if (report?.active === true) waker.active()
  }
  off()
  waker.close()
}

/** Among the subjects of {@link recurFor}: a change of any webhook. */
export const anyWebhook = 'w'

/** Runs a task that says which wakes concern it. It runs once more for new ones, whose last wake it may have missed. */
export function recurFor(
  task: Omit<RecurringTask, 'concerns' | 'run'>,
  run: (isInDoubt: boolean) => Promise<TaskReport & { subjects: string[] }>,
): Promise<void> {
  let known = new Set<string>()
  return recur({
    ...task,
    concerns: (subject) =>
      subject === 't' || known.has(subject.startsWith(anyWebhook) ? anyWebhook : subject),
    async run(isInDoubt) {
      const { subjects, ...report } = await run(isInDoubt)
      const hasNew = subjects.some((subject) => !known.has(subject))
      known = new Set(subjects)
      return hasNew ? { ...report, nextDueInMs: 0 } : report
    },
  })
}

/** Resolves with false after the signal aborts. Wakes can't start a run before `notBefore`. */
async function untilRun(
  waker: Waker,
  times: { dueAt: number | undefined; notBefore: number; clock: Ports['clock']; signal: AbortSignal },
): Promise<boolean> {
  const { notBefore, clock, signal } = times
  let dueAt = Math.max(times.dueAt ?? Infinity, notBefore)
  for (;;) {
    const why = await waker.wait({ dueInMs: dueAt - clock.now(), signal })
    if (why === 'aborted') return false
    if (clock.now() >= notBefore) return true
    // a poll is no news: if it made the task due, a process that may sleep would wake up for it again and again
    if (why !== 'poll') dueAt = notBefore
  }
}

function loggingErrors({ name, ports, signal, run }: RecurringTask): () => Promise<TaskReport | null> {
  let isInDoubt = false
  return async () => {
    try {
      const report = await run(isInDoubt)
      isInDoubt = false
      return report
    } catch (error) {
      isInDoubt ||= mayHaveCommitted(error)
      if (!signal.aborted)
        warnOfRetry(ports, { task: name, err: error }, 'A recurring task failed; retrying later')
      return null
    }
  }
}
