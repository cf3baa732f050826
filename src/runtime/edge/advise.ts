import type { Ports } from '../../base/ports/ports.ts'
import { isWarningDue } from '../../base/ports/warn-of-retry.ts'

/** Logs advice about the setup, at most once a minute: every drain of a burst would give the same. */
export function advise(ports: Ports, level: 'info' | 'warn', facts: object, message: string): void {
  if (isWarningDue(ports.clock, ports, message)) ports.log[level](facts, message)
}
