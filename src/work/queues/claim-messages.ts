import { assertInteger } from '../../base/errors/assert.ts'
import { arrayLiteral, numbersLiteral } from '../../postgres/db/array-literal.ts'
import { toDate, toNumber, toNumberOrNull } from '../../postgres/db/decode.ts'
import { fixedStatement, type Value } from '../../postgres/db/fixed-statement.ts'
import { timedStatement, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertLabel } from '../../base/names/labels.ts'
import { assertSharedName } from '../../base/names/names.ts'
import type { ClaimedMessage, Held } from './message.ts'
import { resultParameters, resultValues, type OfRuns, type RunResult } from './run-result.ts'
import { toHeld } from './settle-messages.ts'
import { shortLived } from './short-lived.ts'
import { tenantHeader } from './run-headers.ts'

export const defaultMessagesPerClaim = 1

/** The maximum number of messages in one claim. */
export const maxMessagesPerClaim = 1000

/** Options of {@link claimMessages}. */
export interface ClaimOptions {
  /**
   * The maximum number of messages: 1 to 1000, default 1. You get fewer if they are large. With 0 or less, nothing
   * is claimed.
   */
  limit?: number
  /**
   * Only messages of these types; absent or empty: all, including those without a type.
   *
   * A claim with `types` goes by priority and age, not by tenant.
   */
  types?: readonly string[]
  /** How long the leases last, in milliseconds: 1 to 86400000. Default: the time of each message. */
  leaseMs?: number
}

/** Additional options for claims of Millrace's own workers. */
export interface PacedClaimOptions extends ClaimOptions {
  /** If the queue has a rate limit: how early messages can be handed out, in milliseconds: 0 to 1000. Default: 0. */
  aheadMs?: number
  /** For sending to the queue's target: the version of the target that the sender knows. */
  targetVersion?: number
  /**
   * For a worker that holds several messages: whether it can start one at once. If it crashes, attempts that are in
   * doubt are given back (Q8). Default: every attempt counts.
   */
  canStart?: boolean
}

/** The result of a claim. */
export interface Claimed {
  /** Ordered by priority, then by when they were sent. Tenants take turns (Q10). */
  messages: ClaimedMessage[]
  /**
   * If there were fewer than `limit`: milliseconds until the next message of the queue is due (a delay, a retry, or
   * a lease that may expire); null: none is. Otherwise 0. At most 1000 if another transaction has locked a message
   * that is due.
   */
  nextDueMs: number | null
}

/** The result of {@link claimMessages}. */
export interface PacedClaim extends Claimed {
  /** The limit that held back messages, if any. */
  limitedBy?: ClaimLimit
  /** It left a message that is due to another transaction, which may end without a wake. So claim again soon (N6). */
  hasSkipped?: true
  /** If the queue has a rate limit: the database's time, and how many milliseconds later each message can start. */
  paced?: { from: Date; startsInMs: number[] }
  /** With `canStart`: the ids of messages whose lease has expired twice. They need {@link startMessage}. */
  suspects?: Set<number>
}

/**
 * `target`: the target was changed. `starts`: the queue has a start limit or a shared one, even if that has held nothing back.
 * `shared`: a limit that jobs share has.
 */
export type ClaimLimit = 'paused' | 'concurrency' | 'rate' | 'target' | 'starts' | 'shared'

/**
 * Claims messages. Each gets a lease, and one attempt is counted. One statement, which also takes back messages
 * with expired leases: they are claimed again, or become dead letters if that was their last attempt (Q2). Messages
 * with the same key are handed out one at a time, in order. A queue that doesn't exist is empty.
 *
 * It always runs in its own transaction.
 *
 * @throws INVALID_NAME, INVALID_INPUT; WRONG_ENVIRONMENT if the database belongs to another environment (W7)
 */
export async function claimMessages(
  db: Db,
  queue: string,
  options: PacedClaimOptions = {},
): Promise<PacedClaim> {
  assertClaim(queue, options)
  const limit = Math.min(Math.floor(options.limit ?? defaultMessagesPerClaim), maxMessagesPerClaim)
  if (!(limit > 0)) return { messages: [], nextDueMs: 0 }
  return leaseMessages(db, queue, { ...options, limit })
}

/** A claim whose options were checked. With a `limit` of 0, it only finds out what holds the queue back. */
export type LeaseRequest = PacedClaimOptions & { limit: number }

/** The statement of {@link claimMessages}. */
export async function leaseMessages(db: Db, queue: string, request: LeaseRequest): Promise<PacedClaim> {
  return toClaim(await runQuery<ClaimRow>(db, claimStatement(db, valuesOf(db, queue, request))), request)
}

/** Acknowledges messages, and claims others in the same statement. `held` is the result of `ackMessages`. */
export async function ackAndLease(
  db: Db,
  queue: string,
  done: readonly ClaimedMessage[],
  request: LeaseRequest,
  results?: OfRuns<RunResult>,
  lockTimeoutMs?: LockTimeout,
): Promise<PacedClaim & { held: boolean[] }> {
  const values = [
    ...valuesOf(db, queue, request),
    numbersLiteral(done.map(({ id }) => id)),
    arrayLiteral(done.map(({ lease }) => lease)),
    arrayLiteral(done.flatMap(({ key }) => key ?? [])),
    Math.min(...done.map(({ leaseMs }) => leaseMs)),
  ]
  const ofRuns = resultValues(results)
  const statement =
    ofRuns === undefined
      ? ackStatement(db, values, lockTimeoutMs)
      : ackRunsStatement(db, [...values, ...ofRuns], lockTimeoutMs)
  const [acked, ...rows] = await runQuery<ClaimRow & { o_held: unknown }>(db, statement)
  return { ...toClaim(rows, request), held: toHeld(done, acked?.o_held) }
}

/**
 * Makes the attempt of a message count even if its worker crashes. Returns whether it may start: the lease is valid, and
 * the queue isn't paused.
 */
export async function startMessage(db: Db, { id, lease }: Held): Promise<boolean> {
  const [row] = await runQuery<{ starts: boolean }>(db, startStatement(db, [id, lease]))
  return row?.starts === true
}

function valuesOf(db: Db, queue: string, request: LeaseRequest): Value[] {
  const { limit, types, leaseMs = null, aheadMs = 0, targetVersion = null, canStart = null } = request
  const wanted = types?.length ? arrayLiteral(types) : null
  return [queue, limit, wanted, leaseMs, db.environment, aheadMs, targetVersion, canStart, db.worker ?? null]
}

function toClaim(rows: ClaimRow[], { limit, canStart }: LeaseRequest): PacedClaim {
  const end = rows.at(-1)?.o_id === null ? rows.pop() : undefined
  const nextDueMs = rows.length < limit || end !== undefined ? toNumberOrNull(end?.o_next_ms) : 0
  const sentAt = createDateReader()
  const messages = rows.map((row) => toClaimed(row, sentAt))
  const suspects = canStart === undefined ? [] : rows.filter((row) => row.o_suspect)
  return {
    messages: inTurns(messages),
    nextDueMs,
    ...(suspects.length > 0 && { suspects: new Set(suspects.map((row) => toNumber(row.o_id))) }),
    ...(typeof end?.o_type === 'string' && { limitedBy: end.o_type as ClaimLimit }),
    ...(end?.o_suspect === true && { hasSkipped: true }),
    ...((end?.o_sent_at ?? null) !== null && {
      paced: { from: toDate(end?.o_sent_at), startsInMs: startsOf(rows) },
    }),
  }
}

function startsOf(rows: readonly ClaimRow[]): number[] {
  return rows.map((row) => toNumber(row.o_next_ms)).sort((a, b) => a - b)
}

const columns = `o_id, o_lease, o_attempt, o_max_attempts, o_lease_ms, o_priority, o_type, o_key,
  o_data, o_headers, o_sent_at, o_last_error, o_next_ms, o_suspect`
const parameters = `$1::text, $2::integer, $3::text::text[], $4::integer, $5::text, $6::integer,
  $7::integer, $8::boolean, $9::text`

/**
 * Idle workers aren't told of a claim that follows an acknowledgement, and look again when the old lease would have ended.
 * If this worker crashes, that is too late for a shorter one (N6).
 */
function wakeIfShorter(named: (name: string) => string): string {
  return `case when o_lease_ms < $13::integer then ${named('wake_queue')}(${named('ensure_queue')}($1::text)) end`
}

const claimStatement = fixedStatement(
  (named) => `select ${columns} from ${named('claim_messages')}(${parameters})`,
)
const ackStatement = timedStatement(
  (named) => `select ${columns}, o_held, ${wakeIfShorter(named)} from ${named('ack_and_claim')}(${parameters},
    $10::text::bigint[], $11::text::text[]::uuid[], $12::text::text[])`,
)
/** The claim gets an empty part of the acknowledgement's result, so that it runs after it. */
const ackRunsStatement = timedStatement(
  (named) => `select ${columns}, a.held as o_held, ${wakeIfShorter(named)}
    from ${named('ack_runs')}($1::text, $10::text::bigint[], $11::text::text[]::uuid[], ${resultParameters(14)}, true) a (held),
      ${named('ack_and_claim')}(${parameters}, a.held[1:0], '{}'::uuid[], $12::text::text[])`,
)
const startStatement = fixedStatement(
  (named) => `select ${named('start_message')}($1::bigint, $2::uuid) as starts`,
)

/**
 * Checks the arguments of a claim.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export function assertClaim(queue: string, { types, leaseMs }: ClaimOptions): void {
  assertSharedName('queue', queue)
  if (types !== undefined) assertTypes(types)
  if (leaseMs !== undefined) assertInteger(leaseMs, 'leaseMs', 1, 86_400_000)
}

/**
 * Checks the requested types.
 *
 * @throws INVALID_INPUT
 */
export function assertTypes(types: unknown): void {
  if (!Array.isArray(types)) throw invalidInput('types', 'must be a list of strings')
  for (const type of types) assertLabel(type, 'types', 256)
}

/**
 * Messages that were sent together have the same time, and parsing dates takes longer than anything else in a row.
 */
function createDateReader(): (value: unknown) => Date {
  let last: unknown
  let time = 0
  return (value) => {
    if (value !== last) {
      last = value
      time = toDate(value).getTime()
    }
    return new Date(time)
  }
}

interface ClaimRow {
  /** Some drivers return 64-bit numbers as text. */
  o_id: string | number | null
  o_lease: string
  o_attempt: number
  o_max_attempts: number
  o_lease_ms: number
  o_priority: number
  o_type: string | null
  o_key: string | null
  o_data: string
  o_headers: string | null
  o_sent_at: unknown
  o_last_error: string | null
  o_next_ms: string | number | null
  o_suspect: boolean | null
}

function toClaimed(row: ClaimRow, sentAt: (value: unknown) => Date): ClaimedMessage {
  return shortLived({
    id: toNumber(row.o_id),
    lease: row.o_lease,
    attempt: row.o_attempt,
    maxAttempts: row.o_max_attempts,
    leaseMs: row.o_lease_ms,
    priority: row.o_priority,
    type: row.o_type,
    key: row.o_key,
    dataText: row.o_data,
    headers: row.o_headers === null ? null : (JSON.parse(row.o_headers) as Record<string, string>),
    sentAt: sentAt(row.o_sent_at),
    lastError: row.o_last_error,
  })
}

/**
 * Sorts the messages of a claim: by priority, then the first of each tenant, the second of each, and so on (Q10). A worker
 * gives back what it can't start soon, so in the order of their ids, the newest tenant could lose every turn.
 */
function inTurns(messages: ClaimedMessage[]): ClaimedMessage[] {
  messages.sort((a, b) => a.priority - b.priority || a.id - b.id)
  if (messages.every(({ headers }) => headers?.[tenantHeader] === undefined)) return messages
  const counts = new Map<string, number>()
  return messages
    .map((message) => {
      const line = `${message.priority} ${message.headers?.[tenantHeader] ?? ''}`
      const round = counts.get(line) ?? 0
      counts.set(line, round + 1)
      return { message, round }
    })
    .toSorted((a, b) => a.message.priority - b.message.priority || a.round - b.round)
    .map(({ message }) => message)
}
