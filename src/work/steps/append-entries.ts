import { jsonList, splitJsonList } from '../../postgres/db/json-list.ts'
import { timedStatement, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { entryKinds, type EntryKind } from './entry-kinds.ts'

/** The columns of these names in `run_entries`: see src/postgres/schema/run-tables.ts. */
export interface NewEntry {
  kind: EntryKind
  type: string
  step: string | null
  attempt: number
  /** JSON text. */
  data: string
}

/** An entry on its way. */
export interface NumberedEntry extends NewEntry {
  /** From 1 for each kind, under each lease. A gap leaves the same gap in the positions. */
  number: number
  /** Local time. */
  addedAt: number
}

/** The part of one run in a statement. */
export interface AppendRequest {
  message: Pick<ClaimedMessage, 'id' | 'lease' | 'leaseMs'>
  entries: readonly NumberedEntry[]
}

/** `busy`: somebody has locked the run, or its lease is lost. A request that is sent alone never gets that. */
export type AppendAnswer = 'held' | 'lost' | 'busy'

/** Roughly how much an entry adds to a request. */
export function sizeOfEntry({ data, step }: NewEntry): number {
  return 100 + data.length + (step?.length ?? 0)
}

/** One statement. @param now local time */
export async function appendEntries(
  on: Executor,
  requests: readonly AppendRequest[],
  now: number,
  lockTimeoutMs?: LockTimeout,
): Promise<AppendAnswer[]> {
  const runs = requests.map(({ message: { id, lease, leaseMs }, entries }) => {
    return { id, lease, leaseMs, emits: entries.some(({ kind }) => kind === 'output') }
  })
  const written = requests.flatMap(({ entries }, index) =>
    entries.map(({ number, kind, type, step, attempt, addedAt }) => {
      return { run: index + 1, number, kind, type, step, attempt, ageMs: Math.round(now - addedAt) }
    }),
  )
  const data = jsonList(requests.flatMap(({ entries }) => entries.map((entry) => entry.data)))
  const values = [JSON.stringify(runs), JSON.stringify(written), data, JSON.stringify(entryKinds)]
  const [row] = await runQuery<{ answers: string }>(on, statement(on, values, lockTimeoutMs))
  return row!.answers.split(',') as AppendAnswer[]
}

const statement = timedStatement(
  (named) =>
    `select ${named('append_entries')}($1::text::json, $2::text::json, ${splitJsonList('$3')}, $4::text::json) as answers`,
)
