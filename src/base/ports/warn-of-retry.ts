import { isMillraceError } from '../errors/millrace-error.ts'
import type { Clock, Ports } from './ports.ts'

const pauseMs = 60_000
const warnedAt = new WeakMap<object, Map<string, number>>()

/** Warns of a failure that a loop retries. An outage can last for hours, so each loop only reports it once a minute. */
export function warnOfRetry(
  { log, clock }: Pick<Ports, 'log' | 'clock'>,
  facts: { err: unknown; task?: string; queue?: string },
  message: string,
): void {
  const { err, task, queue } = facts
  const isOutage = isMillraceError(err) && err.code === 'DATABASE_UNAVAILABLE'
  if (isOutage && !isWarningDue(clock, log, [message, task, queue, err.message].join('\n'))) return
  log.warn(facts, message)
}

/** True at most once a minute for each source of warnings and each key. */
export function isWarningDue(clock: Pick<Clock, 'now'>, source: object, key: string): boolean {
  const times = warnedAt.get(source) ?? new Map<string, number>()
  for (const [old, at] of times) if (clock.now() - at >= pauseMs) times.delete(old)
  if (times.has(key)) return false
  warnedAt.set(source, times.set(key, clock.now()))
  return true
}
