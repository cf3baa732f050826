import type { Clock, Log } from '../../base/ports/ports.ts'
import { isWarningDue } from '../../base/ports/warn-of-retry.ts'
import type { SendFailure, SendResult } from './sender.ts'

/** How long a webhook or a message waits after a local failure. */
export const localPauseMs = 1_000

/** Out of descriptors, memory or ports. `getaddrinfo` reports a lack of descriptors as EBUSY on some systems. */
const localCodes = new Set([
  ...['EMFILE', 'ENFILE', 'EBUSY'],
  ...['ENOBUFS', 'ENOMEM', 'EAI_MEMORY', 'ERR_MEMORY_ALLOCATION_FAILED'],
  ...['EADDRNOTAVAIL', 'EADDRINUSE', 'EAGAIN'],
])

/** Whether an error, one of its causes, or the error of one of several addresses says that this machine lacks something. */
export function isLocalFailure(error: unknown, depth = 0): boolean {
  if (typeof error !== 'object' || error === null || depth === 8) return false
  const { code, address, cause, errors } = error as Record<string, unknown>
  // it has the code of its first error, but not the address
  if (Array.isArray(errors)) return errors.some((one) => isLocalFailure(one, depth + 1))
  // that is how a machine without IPv6 refuses such an address, and waiting wouldn't help
  if (code === 'EADDRNOTAVAIL' && typeof address === 'string' && address.includes(':')) return false
  return localCodes.has(code as string) || isLocalFailure(cause, depth + 1)
}

/** Whether a request has failed because of this machine, and so is no attempt (W8). */
export function failedLocally(result: SendResult): result is SendFailure & { reason: 'local' } {
  return result.kind === 'error' && result.reason === 'local'
}

/** Tells the operator, at most once a minute. */
export function warnOfLocalFailure(
  { clock, log }: { clock: Pick<Clock, 'now'>; log: Log },
  { message }: SendFailure,
): void {
  if (!isWarningDue(clock, log, 'local failure')) return
  log.warn(
    { error: message },
    'This machine is out of sockets, ports or memory. Requests wait, and count as no attempt: check `ulimit -n`, and what else the process keeps open',
  )
}
