import type { Ports, TimerHandle } from '../../base/ports/ports.ts'
import type { DirectConnection } from '../db/port.ts'
import { runRelayOn } from '../db/run-relay.ts'
import { quotedName } from '../db/sql-text.ts'
import { translateError } from '../db/translate-error.ts'
import { openConnection, type Connect } from './open-connection.ts'

/** Shorter than the relay's offer, so that a listener can take over before writers notify again. */
const silenceMs = 200
/** The pause after a relay has failed, for example for lack of a connection. */
const retryMs = 1_000
/** The database has no relay, or the next session checks again. */
const harmlessCodes = new Set(['NOT_MIGRATED', 'DATABASE_UNAVAILABLE', 'ABORTED'])

/** The options of {@link watchRelay}. */
export interface RelayWatchOptions {
  schema: string
  connect: Connect
  ports: Pick<Ports, 'clock' | 'log'>
  /** On the LISTEN session. */
  query: DirectConnection['query']
  /** A relay may have left wakes, and this listener can't send them, for example because its role lacks a grant. */
  onDoubt(): void
}

/** The part of one LISTEN session in the relay: see `db/run-relay.ts`. */
export interface RelayWatch {
  /** The relay has ticked. */
  heard(): void
  /** Call it at the start, and when a writer says that commits queue. Never rejects. */
  check(onFailure?: () => void): Promise<void>
  close(): void
}

/** Starts the relay when writers ask for it, and takes over when it goes silent (N7). */
export function watchRelay({ schema, connect, ports, query, onDoubt }: RelayWatchOptions): RelayWatch {
  const { clock, log } = ports
  const closing = new AbortController()
  const { signal } = closing
  let timer: TimerHandle | undefined
  let isChecking = false
  let mayRelayAt = -Infinity

  function checkAfterSilence(): void {
    if (timer !== undefined) clock.clearTimeout(timer)
    timer = signal.aborted ? undefined : clock.setTimeout(() => void check(onDoubt), silenceMs)
  }

  async function check(onFailure?: () => void): Promise<void> {
    isChecking = true
    try {
      const [row] = await query(`select ${quotedName(schema)}."check_relay"() as state`)
      if (row === undefined || row.state === 'off') return
      checkAfterSilence()
      if (row.state !== 'running' && clock.now() >= mayRelayAt) void relay()
    } catch (error) {
      if (!signal.aborted && !harmlessCodes.has(translateError(error).code)) onFailure?.()
    } finally {
      isChecking = false
    }
  }

  async function relay(): Promise<void> {
    mayRelayAt = Infinity
    try {
      await runRelayOn(() => openConnection(connect, clock, signal), schema, { goesOn: () => true, signal })
      mayRelayAt = -Infinity
    } catch (err) {
      if (!signal.aborted)
        log.warn({ err }, 'The relay has failed, so commits that publish may queue; retrying')
      mayRelayAt = clock.now() + retryMs
    }
  }

  return {
    heard: checkAfterSilence,
    async check(onFailure) {
      if (!isChecking) await check(onFailure)
    },
    close() {
      closing.abort()
      if (timer !== undefined) clock.clearTimeout(timer)
    },
  }
}
