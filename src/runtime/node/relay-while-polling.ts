import { sql } from 'drizzle-orm'
import type { Ports } from '../../base/ports/ports.ts'
import type { Db } from '../../postgres/db/port.ts'
import { canRelay, runRelay } from '../../postgres/db/run-relay.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'

/** It asks once for so much time of steady work. A pause of this length ends that work. */
const steadyMs = 3_000

/**
 * A process without LISTEN doesn't hear that commits queue. So it asks while it keeps finding work, and then runs the relay.
 * It has no timer, so an idle process and a lone event cost nothing.
 */
export function relayWhilePolling(db: Db, notifier: Notifier, { clock, log }: Ports): void {
  const { agenda } = notifier
  const closing = new AbortController()
  let activeAt = -Infinity
  let askAt = -Infinity
  let isAsking = false

  async function relayIfNeeded(): Promise<void> {
    const statement = sql`select ${qualified(db, 'relay_state')}() as state`
    const [row] = await runQuery<{ state: string }>(db, statement)
    if (row?.state === 'needed') await runRelay(db, { goesOn: () => true, signal: closing.signal })
  }

  notifier.onMode((mode) => mode === 'closed' && closing.abort())
  agenda.onChange(() => {
    if (notifier.mode !== 'polling' || agenda.activeAt === activeAt) return
    if (agenda.activeAt - activeAt >= steadyMs) askAt = clock.now() + steadyMs
    activeAt = agenda.activeAt
    if (isAsking || activeAt < askAt || !canRelay(db)) return
    askAt = activeAt + steadyMs
    isAsking = true
    void relayIfNeeded()
      .catch((err: unknown) => log.debug({ err }, 'Could not run the relay'))
      .finally(() => (isAsking = false))
  })
}
