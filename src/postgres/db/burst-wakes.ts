// A commit that notifies holds a lock of the whole server until its data is on disk, so such commits come one after the
// other. In a burst of callers' transactions, their writes therefore don't notify. They return their transaction's id, and
// one session notifies for all that have committed. In case this process ends first, that session keeps asking listeners to
// poll once more (N5), and a write only skips its notification while such a request is recent.
//
// The relay does the same for any writer (run-relay.ts). This needs no row for each wake, so a busy process commits about a quarter more.
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { within } from '../../base/ports/deadline.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { systemClock as clock } from '../../base/ports/system-ports.ts'
import { wakeCommitted, type UnnotifiedWrite } from './burst-statements.ts'
import type { Db, DirectConnection } from './port.ts'
import { runRelay } from './run-relay.ts'
import { canShare } from './share-statement.ts'
import { wakesAfterCommit } from './wake-after-commit.ts'

/** It is a burst if this many writes overlap with another transaction's within `windowMs`. */
const overlapsOfBurst = 10
const windowMs = 100
/** How often listeners are asked to poll once more, which they do 750 to 1,500 ms later. */
const announceMs = 100
/** How long writes rely on that, and how long a burst outlasts its last write. */
const recentMs = 250
/** While writes come, commits that are this close share a notification. */
const pauseMs = 25
const retryMs = 1_000
const answerMs = 5_000

/** A stream or queue that is written to in the burst. */
interface Target {
  subject: string
  /** Writes that rely on the burst, from their start until their transaction has ended. */
  pending: number
  writtenAt: number
  announcedAt: number
}

/** Who wakes for a write: see `wake_after_write.sql`. */
export type WhoWakes = string | null

/** A write in a caller's transaction. */
export interface Write<Result> {
  tx: object
  kind: 'stream' | 'queue'
  name: string
  run(waker: WhoWakes): Promise<Result>
}

/** What waking has to know of a write. */
export interface WriteResult {
  /** Of the stream or the queue. */
  id: number
  /** What `wake_after_write` has returned. */
  woken: string
}

class Burst {
  readonly #db: Db
  readonly #targets = new Map<string, Target>()
  readonly #unnotified = new Map<UnnotifiedWrite, Target>()
  #server: string | undefined
  #writing = 0
  #lastTx: object | undefined
  #overlaps = 0
  #windowEndsAt = 0
  #isOn = false
  /** Since the last call of the relay began. If not, the process leaves the relay to others, so that it can end. */
  #hasWritten = false
  #mayRelayAt = -Infinity

  constructor(db: Db) {
    this.#db = db
  }

  async write<Result extends WriteResult>({ tx, kind, name: own, run }: Write<Result>): Promise<Result> {
    const name = kind[0] + own
    if (this.#writing++ > 0 && tx !== this.#lastTx) this.#countOverlap()
    this.#lastTx = tx
    const known = this.#targets.get(name)
    const target = known && clock.now() - known.announcedAt < recentMs ? known : undefined
    const server = target && this.#server
    if (target) target.pending++
    let id: string | undefined
    try {
      const result = await run(server ?? 'relay')
      const subject = `${kind[0]}${result.id}`
      id = server && result.woken
      this.#hasWritten = true
      if (result.woken === 'crowded') this.#startRelay()
      if (id) this.#unnotified.set({ server: server!, id, subject }, target!)
      this.#noteWrite(name, subject)
      return result
    } finally {
      if (target && !id) target.pending--
      if (--this.#writing === 0) this.#lastTx = undefined
    }
  }

  /** Commits that queue release their callers one by one, so no burst would begin. */
  #startRelay(): void {
    if (clock.now() < this.#mayRelayAt) return
    this.#mayRelayAt = Infinity
    const goesOn = (): boolean => {
      const hasWritten = this.#hasWritten
      this.#hasWritten = false
      return hasWritten
    }
    runRelay(this.#db, { goesOn }).then(
      () => (this.#mayRelayAt = -Infinity),
      () => (this.#mayRelayAt = clock.now() + retryMs),
    )
  }

  #countOverlap(): void {
    const now = clock.now()
    if (now > this.#windowEndsAt) [this.#overlaps, this.#windowEndsAt] = [0, now + windowMs]
    this.#overlaps++
  }

  #noteWrite(name: string, subject: string): void {
    if (this.#overlaps < overlapsOfBurst) return
    const now = clock.now()
    if (now > this.#windowEndsAt) return
    const target = this.#targets.get(name) ?? { subject, pending: 0, writtenAt: now, announcedAt: -Infinity }
    // the transaction that created it has rolled back
    if (target.subject !== subject) target.announcedAt = -Infinity
    this.#targets.set(name, Object.assign(target, { subject, writtenAt: now }))
    if (!this.#isOn) void this.#keepWaking()
  }

  /** Has a session of its own, which neither a full pool nor `close` takes away while a transaction is open. */
  async #keepWaking(): Promise<void> {
    this.#isOn = true
    let session: DirectConnection | undefined
    for (let isClosed = false; !isClosed && this.#hasTargets();) {
      try {
        session ??= await this.#db.connectDirect()
        await within(clock, { ms: answerMs, what: 'waking workers' }, this.#wake(session))
        const isBusy = clock.now() - this.#windowEndsAt < recentMs
        await sleep(clock, isBusy ? pauseMs : announceMs)
      } catch (error) {
        isClosed = isMillraceError(error) && error.code === 'STORE_CLOSED'
        void session?.close()
        session = undefined
        if (!isClosed) await sleep(clock, retryMs)
      }
    }
    this.#isOn = false
    await session?.close()
  }

  #hasTargets(): boolean {
    for (const [name, { pending, writtenAt }] of this.#targets)
      if (pending === 0 && clock.now() - writtenAt > recentMs) this.#targets.delete(name)
    return this.#targets.size > 0
  }

  async #wake(session: DirectConnection): Promise<void> {
    const now = clock.now()
    const due = [...this.#targets.values()].filter(({ announcedAt }) => now - announcedAt >= announceMs)
    const subjects = due.map(({ subject }) => subject)
    const { server, ended } = await wakeCommitted(
      session,
      this.#db.schema,
      [...this.#unnotified.keys()],
      subjects,
    )
    this.#server = server
    for (const target of due) target.announcedAt = now
    for (const write of ended) {
      const target = this.#unnotified.get(write)
      if (this.#unnotified.delete(write)) target!.pending--
    }
  }
}

/** By Drizzle's database, which the wrappers of a `Db` share. */
const bursts = new WeakMap<object, Burst>()

/** Runs a write in a caller's transaction, and sees to it that workers are woken when that commits. */
export async function writeAndWake<Result extends WriteResult>(
  db: Db,
  write: Write<Result>,
): Promise<Result> {
  const wakes = wakesAfterCommit(write.tx)
  if (wakes !== undefined) {
    const result = await write.run('')
    wakes[`${write.kind}s`].add(result.id)
    return result
  }
  let burst = bursts.get(db.drizzle)
  if (burst === undefined && canShare(db) && !db.pool?.hasOneSession)
    bursts.set(db.drizzle, (burst = new Burst(db)))
  return burst !== undefined && db.capabilities.listen ? burst.write(write) : write.run(null)
}
