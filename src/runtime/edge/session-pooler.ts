// In session mode, Supabase's pooler refuses clients beyond its pool size, commonly 15, instead of letting them wait.
import type { Ports } from '../../base/ports/ports.ts'
import { isRefusedSession } from '../../postgres/db/refused-connection.ts'
import { advise } from './advise.ts'

/** Takes the error of a statement, and throws it again. Warns if the pooler is full. */
export function noteRefusal(ports: Ports, error: unknown): never {
  if (isRefusedSession(error))
    advise(
      ports,
      'warn',
      {},
      "Supabase's pooler has no sessions left. In functions, use its transaction mode on port 6543, or lower MILLRACE_MAX_DRAINS",
    )
  throw error
}
