// What a line of the log says about the message or the run that it is about.
import type { Log } from '../../base/ports/ports.ts'
import type { ClaimedMessage } from './message.ts'
import { tenantHeader } from './run-headers.ts'

type Logged = Pick<ClaimedMessage, 'id' | 'attempt' | 'headers'>

/** For code that only jobs use. */
export function runFacts({ id, attempt, headers }: Logged): {
  run: number
  attempt: number
  tenant?: string
} {
  const tenant = headers?.[tenantHeader]
  return { run: id, attempt, ...(tenant !== undefined && { tenant }) }
}

/** For the workers of all queues. In that of a job, {@link portsOfJob} adds the rest. */
export function messageFacts(queue: string, message: Logged): object {
  const { run: id, ...facts } = runFacts(message)
  return { queue, message: id, ...facts }
}

/** Returns ports whose log names the job in every line, and calls a message a run. */
export function portsOfJob<Given extends { log: Log }>(ports: Given, job: string): Given {
  const line =
    (level: keyof Log) =>
    (facts: { message?: number }, text: string): void =>
      ports.log[level]({ job, ...(facts.message !== undefined && { run: facts.message }), ...facts }, text)
  return {
    ...ports,
    log: { debug: line('debug'), info: line('info'), warn: line('warn'), error: line('error') },
  }
}
