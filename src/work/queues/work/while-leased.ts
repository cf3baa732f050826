import { isMillraceError } from '../../../base/errors/millrace-error.ts'
import { createBackoff } from '../../../base/ports/backoff.ts'
import type { Ports } from '../../../base/ports/ports.ts'
import { sleep } from '../../../base/ports/sleep.ts'
import { runFacts } from '../log-facts.ts'
import type { ClaimedMessage } from '../message.ts'
import { afterError } from './options.ts'

/** What {@link whileLeased} needs. */
export interface LeaseParts {
  message: ClaimedMessage
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  /** Ends the retries. */
  signal: AbortSignal
}

/** Tries a statement for as long as a lease lasts, so that a short outage doesn't make a step run again. */
export async function whileLeased<Result>(
  { message, ports, signal }: LeaseParts,
  warning: string,
  statement: () => Promise<Result>,
): Promise<Result> {
  const until = ports.clock.now() + message.leaseMs
  for (let backoff; ;) {
    try {
      return await statement()
    } catch (error) {
      if (!isMillraceError(error) || !error.retryable || signal.aborted || ports.clock.now() >= until)
        throw error
      ports.log.warn({ ...runFacts(message), err: error }, warning)
      backoff ??= createBackoff({ ...afterError, random: ports.random })
      await sleep(ports.clock, backoff.next(), signal)
    }
  }
}
