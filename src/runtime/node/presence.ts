import { sql } from 'drizzle-orm'
import { workerNote, type WorkerCode } from '../../admin/health/workers.ts'
import type { Settings } from '../../admin/settings/settings.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { Db, DirectConnection } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { quotedName } from '../../postgres/db/sql-text.ts'
import { hostName } from './worker-name.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'

/** The options of {@link Presence}. */
export interface PresenceSetup {
  db: Db & { worker: string }
  settings: Pick<Settings, 'poll' | 'sleep'>
  ports: Pick<Ports, 'clock' | 'log'>
  code?: WorkerCode | undefined
}

/** A row with an end is written again after this time, at the earliest. So is one that couldn't be written. */
const renewalMs = 60_000
/** For slow statements, and for a database that has to wake up. */
const slackMs = 30_000

/**
 * Keeps the row of a process in `workers` (O1). It has no timer, so it never wakes a database. While the process listens, a
 * lock of that session shows that it lives. If it polls or may sleep, its row has an end, and is renewed when its loops send
 * statements anyway.
 */
export class Presence {
  readonly #setup: PresenceSetup
  readonly #startedAt: number
  #notifier: Notifier | undefined
  /** False: the database belongs to another environment. Undefined: the row has to be written. */
  #isListed: boolean | undefined
  #dueAt = -Infinity

  constructor(setup: PresenceSetup) {
    this.#setup = setup
    this.#startedAt = setup.ports.clock.now()
  }

  /** Call it before the notifier starts. */
  follow(notifier: Notifier): void {
    this.#notifier = notifier
    notifier.agenda.onChange(() => this.#renew())
    notifier.onMode((mode) => {
      if (mode !== 'listening') this.#dueAt = -Infinity
      // a lost connection is usually back before the first poll
      if (mode === 'polling') this.#renew()
    })
  }

  /** Takes the lock on the LISTEN session. It is shared, because Postgres may not have noticed yet that the last one is dead. */
  readonly onProven = async (query: DirectConnection['query']): Promise<void> => {
    if (this.#notifier === undefined) return
    const { db } = this.#setup
    const schema = quotedName(db.schema)
    await this.#write(false, (note) =>
      query(
        `select ${schema}.note_worker($1::text::json, $2::text)::text as listed
          from pg_catalog.pg_advisory_lock_shared(${schema}.worker_lock($3::text))`,
        [note, db.environment, db.worker],
      ),
    )
  }

  /** Takes what a claim has found, because the database may be adopted at any time (W7). */
  learn(isOurs: boolean): void {
    if (this.#isListed === undefined || this.#isListed === isOurs) return
    this.#isListed = undefined
    this.#dueAt = -Infinity
    this.#renew()
  }

  /** Nothing is written after this. */
  stop(): void {
    this.#notifier = undefined
  }

  #renew(): void {
    const { db, settings, ports } = this.#setup
    const mode = this.#notifier?.mode
    const polls = mode === 'polling' || mode === 'degraded'
    const needsRow = mode === 'listening' && (Boolean(settings.sleep) || this.#isListed === undefined)
    if (!(polls || needsRow) || ports.clock.now() < this.#dueAt) return
    void this.#write(polls, (note) =>
      runQuery(
        db,
        sql`select ${qualified(db, 'note_worker')}(${note}::text::json, ${db.environment}::text)::text as listed`,
      ),
    )
  }

  async #write(polls: boolean, send: (note: string) => Promise<Record<string, unknown>[]>): Promise<void> {
    const { db, settings, ports, code } = this.#setup
    const { poll, sleep } = settings
    const now = ports.clock.now()
    this.#dueAt = now + renewalMs
    const note = JSON.stringify({
      ...workerNote(db.worker, code),
      host: hostName(),
      runsForMs: now - this.#startedAt,
      pollsForMs: polls ? renewalMs + poll.maxMs + slackMs : undefined,
      sleepsForMs: sleep ? renewalMs + sleep.afterMs + sleep.maxMs + slackMs : undefined,
    })
    try {
      this.#isListed = (await send(note))[0]?.listed === 'true'
    } catch (error) {
      this.#isListed = undefined
      ports.log.debug({ err: error }, 'Could not add this process to the list of workers')
    }
  }
}
