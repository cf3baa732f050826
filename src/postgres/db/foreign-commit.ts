// No ORM tells others of its commits. So we ask a transaction for its id, and then ask Postgres about that id from
// outside. Waiting on a lock would take fewer statements, but it would hold a connection that the app may need.
import { sql } from 'drizzle-orm'
import type { Ports } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { Transaction } from './adapters/clients.ts'
import { notedId } from './adapters/transaction-id.ts'
import { arrayLiteral } from './array-literal.ts'
import { fixedStatement } from './fixed-statement.ts'
import { executorFor, type Executor } from './port.ts'
import { runQuery } from './run.ts'

/** Most transactions end right after their last write. Each further pause is twice as long. */
const firstPauseMs = 20
const longestPauseMs = 5_000
/** No serverless invocation lasts longer. */
const giveUpMs = 900_000
const maxFailures = 6

/** The id of a transaction, which its savepoints share. No statement, if the write has brought it along. */
export async function transactionIdOf(db: Executor, tx: Transaction): Promise<string> {
  const noted = notedId(tx)
  if (noted !== undefined) return noted
  const statement = sql`select pg_current_xact_id()::text as id`
  const [row] = await runQuery<{ id: string }>(executorFor(db, { tx }), statement)
  return row!.id
}

/** `unknown`: it has stopped waiting. */
type Outcome = 'committed' | 'aborted' | 'unknown'

/** A transaction whose end is awaited. */
interface Watched {
  id: string
  end(outcome: Outcome): void
  /** Of the last statements, if they have failed. */
  failures: unknown[]
}

const statusStatement = fixedStatement(
  () => `select t.id, pg_xact_status(t.id::xid8) as status from unnest($1::text::text[]) as t (id)`,
)

/** Waits for the ends of transactions. Whenever one is due for a look, the statement asks about all of them. */
export class CommitWatch {
  readonly #db: Executor
  readonly #ports: Pick<Ports, 'clock' | 'log'>
  /** After a failed statement, each of its transactions asks alone: one id that the server doesn't know fails it for all. */
  readonly #together = new Set<Watched>()
  /** The shared statement that hasn't been sent yet. */
  #next: Promise<void> | undefined
  #askedAt = -Infinity

  constructor(db: Executor, ports: Pick<Ports, 'clock' | 'log'>) {
    this.#db = db
    this.#ports = ports
  }

  /** Never rejects. @param waiting abort it to stop waiting; the transaction's end aborts it too */
  outcomeOf(id: string, waiting: AbortController): Promise<Outcome> {
    return new Promise((resolve) => {
      const end = (outcome: Outcome): void => {
        this.#together.delete(watched)
        // without a reason, it would create an error
        waiting.abort(outcome)
        resolve(outcome)
      }
      const watched: Watched = { id, end, failures: [] }
      this.#together.add(watched)
      void this.#keepAsking(watched, waiting.signal).then(() => end('unknown'))
    })
  }

  async #keepAsking(watched: Watched, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#ports
    const endAt = clock.now() + giveUpMs
    for (let ms = firstPauseMs; clock.now() < endAt && watched.failures.length < maxFailures; ms *= 2) {
      await sleep(clock, Math.min(ms, longestPauseMs), signal)
      if (signal.aborted) return
      await (this.#together.has(watched) ? this.#askTogether() : this.#ask([watched]))
      if (signal.aborted) return
    }
    log.warn(
      { transaction: watched.id, err: watched.failures.at(-1) },
      'Gave up waiting for a commit: what it wrote may wait for the next write or cron run',
    )
  }

  /** These statements are a first pause apart, which delays no transaction that they haven't asked about yet. */
  #askTogether(): Promise<void> {
    const { clock } = this.#ports
    const ask = (): Promise<void> => {
      this.#next = undefined
      this.#askedAt = clock.now()
      return this.#ask([...this.#together])
    }
    const restMs = this.#askedAt + firstPauseMs - clock.now()
    return this.#next ?? (restMs < 1 ? ask() : (this.#next = sleep(clock, restMs).then(ask)))
  }

  async #ask(all: readonly Watched[]): Promise<void> {
    if (all.length === 0) return
    try {
      const statement = statusStatement(this.#db, [arrayLiteral(all.map(({ id }) => id))])
      const rows = await runQuery<{ id: string; status: string | null }>(this.#db, statement)
      const statuses = new Map(rows.map(({ id, status }) => [id, status]))
      for (const watched of all) {
        const status = statuses.get(watched.id)
        if (status === 'committed' || status === 'aborted') watched.end(status)
        else watched.failures = []
      }
    } catch (error) {
      for (const watched of all) {
        watched.failures.push(error)
        this.#together.delete(watched)
      }
    }
  }
}
