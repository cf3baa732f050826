import type { StepKind, StepState } from '../../base/api/run.ts'
import { toNumber, toNumberOrNull } from '../../postgres/db/decode.ts'
import { jsonList, splitJsonList } from '../../postgres/db/json-list.ts'
import { batchTimeoutOf, retryAlone } from '../../postgres/db/lock-retry.ts'
import { noneIfLocked, timedStatement, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import type { Db, Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { canShare, shareStatement } from '../../postgres/db/share-statement.ts'
import type { Backoff, Held } from '../queues/message.ts'
import type { ReadyMessage } from '../queues/validate-message.ts'

/** The columns of these names in src/postgres/schema/run-tables.ts. */
interface StepFields {
  name: string
  kind: StepKind
  state: StepState
  seen: number | null
  attempts: number
}

/** What a step waits for. Without any field: a signal, for as long as it takes. */
export interface Wait {
  waitMs?: number | undefined
  /** ISO 8601. */
  at?: string
  job?: string
  message?: ReadyMessage | undefined
  fanOut?: { concurrency: number; allSettled: boolean; total: number }
  /** Those of a fan-out: see call-many.ts. */
  inputs?: string | undefined
  /** It has nothing to wait for. */
  state?: StepState
  /** JSON text. For a step that has failed, that of its error. */
  result?: string | null
}

/** A step to save. It only replaces a pending one with fewer attempts, or as many if it is snoozed. */
export interface StepWrite extends StepFields, Omit<Wait, 'state'> {
  error?: string
  tookMs?: number
  /** It is due again after this backoff, with the run's for missing fields. */
  backoff?: Backoff
}

/** A step as the database has it. */
export interface SavedStep extends StepFields {
  position: number | null
  /** For a step that has ended, the time of its end instead, in microseconds since 1970. */
  dueInMs: number | null
  result: string | null
  error: string | null
}

/** The part of one run in a statement. */
export interface SaveRequest {
  run: Held & {
    leaseMs: number
    /** The worker has all steps up to this position. */
    known: number
    /** Only until something was saved under this lease: how long ago the attempt started. */
    ageMs: number | undefined
    /** The run gets further, so it has all its attempts again. */
    advances: boolean
    /** It may have sleeps or timeouts that are due. */
    waits: boolean
    /** Also return the steps that haven't ended. */
    loads?: boolean
    /** JSON text. */
    progress?: string | undefined
    /** Park it until one of these steps is due or ends. Not together with steps that end. */
    park?: string[] | undefined
  }
  steps: StepWrite[]
}

/** The answer to a {@link SaveRequest}: see drizzle/functions/runs/save_steps.sql. */
export interface SaveAnswer {
  lease: 'held' | 'parked' | 'lost' | 'busy'
  /** The position of the run's last step. If it isn't among `steps`, ask again. */
  last: number
  steps: SavedStep[]
}

/** Saves for one run, outside of transactions. Its answer is never `busy`. */
export type Save = (request: SaveRequest) => Promise<SaveAnswer>

/** Larger requests have a statement of their own. */
const maxSharedSize = 32 * 1024

/** For the runs of one job. Those that save at the same time share a statement, if the driver allows it. */
export function createSave(db: Db): Save {
  const alone: Save = async (request) =>
    (await retryAlone(db, request.run.id, (timeoutMs) => saveSteps(db, [request], false, timeoutMs)))[0]!
  if (!canShare(db)) return alone
  const shared = shareStatement<SaveRequest, SaveAnswer>(
    (requests) => saveSteps(db, requests, false, batchTimeoutOf(db)),
    { maxItems: 200 },
  )
  return async (request) => {
    if (request.steps.reduce((sum, step) => sum + sizeOf(step), 0) > maxSharedSize) return alone(request)
    const [answer] = await shared([request]).catch(noneIfLocked)
    return answer === undefined || answer.lease === 'busy' ? alone(request) : answer
  }
}

/** Roughly how much a step adds to a request. */
export function sizeOf({ result, inputs, message }: StepWrite): number {
  return 100 + ((result ?? inputs ?? message?.dataText)?.length ?? 0)
}

/** Whether the step is saved with its outcome. */
export function isEnding({ state }: StepWrite): boolean {
  return state === 'succeeded' || state === 'failed'
}

/**
 * One statement.
 *
 * @throws CONFLICT with `isStrict`, unless every step was saved
 */
export async function saveSteps(
  on: Executor,
  requests: readonly SaveRequest[],
  isStrict = false,
  lockTimeoutMs?: LockTimeout,
): Promise<SaveAnswer[]> {
  const written: { inputs?: string | number | undefined }[] = []
  const results: (string | null)[] = []
  requests.forEach(({ steps }, index) => {
    let rank = 0
    for (const step of steps) {
      const row = { run: index + 1, rank: isEnding(step) ? ++rank : undefined, ...step, result: undefined }
      written.push(row)
      results.push(step.result ?? null)
    }
  })
  // inputs follow the results, because the JSON of the steps is parsed several times
  for (const row of written) if (typeof row.inputs === 'string') row.inputs = results.push(row.inputs)
  const values = [
    JSON.stringify(requests.map(({ run }) => run)),
    JSON.stringify(written),
    jsonList(results),
    isStrict,
  ]
  const rows = await runQuery<Row>(on, statement(on, values, lockTimeoutMs))
  const [first] = rows
  if (first?.run === null) return requests.map((request) => savedAsSent(request, toNumber(first.dueInMs)))
  return answersOf(requests, rows as RunRow[])
}

type RunRow = { run: number } & (SavedStep | { name: null; state: SaveAnswer['lease']; position: number })
type Row = RunRow | { run: null; dueInMs: unknown }

/** @param endedAt in microseconds since 1970 */
function savedAsSent({ run, steps }: SaveRequest, endedAt: number): SaveAnswer {
  const saved = steps
    .filter(isEnding)
    .map(({ name, kind, state, seen, attempts, error = null, result = null }, index): SavedStep => {
      const position = run.known + index + 1
      return { name, kind, state, position, seen, attempts, dueInMs: endedAt, error, result }
    })
  return { lease: 'held', last: run.known + saved.length, steps: saved }
}

function answersOf(requests: readonly SaveRequest[], rows: readonly RunRow[]): SaveAnswer[] {
  const answers = requests.map((): SaveAnswer => ({ lease: 'lost', last: 0, steps: [] }))
  const sent = requests.map(({ steps }) => new Map(steps.map(({ name, result }) => [name, result])))
  for (const row of rows) {
    const answer = answers[row.run - 1]!
    if (row.name === null) {
      answer.lease = row.state
      answer.last = row.position
    } else answer.steps.push(decode(row, sent[row.run - 1]!))
  }
  return answers
}

function decode(row: SavedStep, sent: ReadonlyMap<string, StepWrite['result']>): SavedStep {
  row.dueInMs = toNumberOrNull(row.dueInMs)
  if (row.result === '') row.result = sent.get(row.name) ?? null
  return row
}

const statement = timedStatement(
  (
    named,
  ) => `select s.* from ${named('save_steps')}($1::text::json, $2::text::json, ${splitJsonList('$3')}, $4::boolean)
    as s (run, name, kind, state, position, seen, attempts, "dueInMs", error, result)`,
)
