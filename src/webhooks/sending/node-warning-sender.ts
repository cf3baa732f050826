import type { Clock, Log } from '../../base/ports/ports.ts'
import { isWarningDue } from '../../base/ports/warn-of-retry.ts'
import { warnOfIgnoredProxy } from './targets/ignored-proxy.ts'
import { socketLimit } from './connections/node-descriptors.ts'
import { openLazySender } from './node-lazy-sender.ts'
import type { NodeSenderOptions } from './node-sender.ts'
import type { Sender } from './sender.ts'
import { SocketBudget } from './connections/socket-budget.ts'

let sockets: SocketBudget | undefined

/**
 * Opens Node's sender, and logs what only the operator can fix: a proxy that is ignored, or one that fails.
 */
export function openWarningSender(
  options: NodeSenderOptions,
  { clock, log }: { clock: Pick<Clock, 'now'>; log: Log },
): Sender {
  warnOfIgnoredProxy(process.env, options.policy, log)
  const sender = { ...openLazySender(options), sockets: (sockets ??= new SocketBudget(socketLimit())) }
  const { egressProxy } = options.policy
  if (!egressProxy) return sender
  const proxy = new URL(egressProxy).origin
  return {
    ...sender,
    async send(request) {
      const result = await sender.send(request)
      if (result.kind !== 'error' || result.reason !== 'proxy') return result
      // each drain has a new sender, but the same log
      if (isWarningDue(clock, log, 'proxy'))
        log.warn({ proxy }, `Requests through MILLRACE_EGRESS_PROXY fail, because ${result.message}`)
      return result
    },
  }
}
