import { arrayLiteral, numbersLiteral } from '../../../postgres/db/array-literal.ts'
import { fixedStatement } from '../../../postgres/db/fixed-statement.ts'
import { jsonList, splitJsonList } from '../../../postgres/db/json-list.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { keepRequestsCall, keepRequestsValues, type FormatRows } from './format-log.ts'
import type { EarlyFacts } from '../attempt/early-tries.ts'
import type { Slowed } from '../limits/slowdown.ts'
import type { Settled } from '../read/progress.ts'

/** The outcomes to write for one leased webhook. */
export interface WebhookOutcomes {
  webhookId: string
  token: string
  /** The new low-water mark. */
  offset: number
  /** What is settled beyond the offset, so that a crash doesn't repeat it; null: nothing new. */
  settled: Settled | null
  /** Release the lease. */
  release: boolean
  /** Renew the lease. Not with every flush, because a new end means an index update. */
  renew: boolean
  saturated: boolean
  /** An attempt has succeeded since the last flush. */
  succeeded: boolean
  /** The last attempt failed, and none has succeeded since. */
  failed: boolean
  /** An outage has ended: bring the waiting retries forward. */
  recovered: boolean
  /** The last failure was part of an outage. */
  isInOutage: boolean
  /** Disable the webhook for this reason. */
  disable: string | null
  /** The version from the claim. */
  version: number
  /**
   * An earlier flush reported that the webhook was changed since. On release, `settled` then lists the events that the
   * next worker must not send again.
   */
  changed: boolean
  /** It repeats a flush that has failed, and that may have been committed all the same. */
  isRepeat?: boolean
  rows: DeliveryRow[]
  /** Units whose head is gone: the next blocked delivery of each becomes the head and is due at once. */
  promote: string[]
  log: AttemptRow[]
  /** Deliveries that succeeded on the first attempt; null: none. */
  successes: SuccessRow | null
  /** What its format in code has sent and skipped, and its answers for `logAnswers`. */
  formatRows?: FormatRows | undefined
}

/** The receipts of deliveries that succeeded at once. */
export interface SuccessRow {
  count: number
  /** JSON, as described in src/postgres/schema/receipt-tables.ts. */
  entries: string
}

/** The new state of a row in `deliveries`. */
export interface DeliveryRow extends Partial<EarlyFacts> {
  /** The event's, in case it is deleted before this is written. Default: it is looked up. */
  tenant?: string | null
  offset: number
  unit: string | null
  state: 'gone' | 'retrying' | 'blocked' | 'dead'
  attempts: number
  delayMs: number
  status: number | null
  error: string | null
  answer: string | null
  /** Why the app's format has failed. */
  formatError?: string
  /** It is from `millrace/testing`, whose users count requests by the schedule. */
  isTimeStopped?: boolean | undefined
}

/** An entry in the attempt log, and how it has changed the pace. */
export interface AttemptRow extends Partial<Slowed> {
  offset: number
  attempt: number
  outcome: 'delivered' | 'retry' | 'dead' | 'disabled'
  durationMs: number
  status: number | null
  error: string | null
  answer: string | null
  /** It was an early try that failed. */
  early?: true | undefined
  /** For the receipt of a success: when it ended by the monotonic clock, and how long before the flush that was. */
  endedAt?: number | undefined
  agoMs?: number
  /**
   * When its pause ends by the monotonic clock. The flush only reports the rest, or its delay would prolong the pause (W19).
   * Not within a slowdown, whose own end bounds the pauses: there, it only caused more refusals.
   */
  pausedUntil?: number | undefined
}

/** The state of a webhook whose lease was still valid. */
export interface FlushedWebhook {
  webhookId: string
  state: 'active' | 'paused' | 'disabled'
  /** Milliseconds until the next retry is due; null: there is none. */
  dueInMs: number | null
  /** The same as in the claim, unless the webhook was changed since. */
  version: number
}

/** The result of a flush. */
export interface Flushed {
  /** Webhooks whose lease was still valid: their outcomes are written. */
  held: FlushedWebhook[]
  /** Webhooks that someone else is changing right now: nothing was written for them, so flush them again. */
  busy: string[]
}

/** See drizzle/functions/webhooks/write_outcomes.sql. */
function flushCall(name: string): string {
  return `${name}($1::text::text[], $2::text::uuid[], $3::text::bigint[], $4::text::boolean[],
    $5::text::boolean[], $6::text::boolean[], $7::text::bigint[], $8::text::jsonb, $9::text::json, $10::text::json,
    $11::text::json, $12::text::json, $13::text::json, $14::text::integer[], ${splitJsonList('$15')}, $16::integer, $17::text)`
}

const flushStatement = fixedStatement(
  (named) => `select o_news, o_busy, o_lost from ${flushCall(named('write_outcomes'))}`,
)

const keepingStatement = fixedStatement(
  (named) => `select o_news, o_busy, o_lost, ${keepRequestsCall(named('keep_requests'), 18)} as kept
    from ${flushCall(named('write_outcomes'))}`,
)

/**
 * Writes the outcomes of many webhooks in one statement: offsets, deliveries in trouble, the attempt log and
 * leases. Operational events, such as a disabled webhook, are published in the same statement. The lease token
 * guards each webhook's part, so a worker that lost its lease changes nothing (W5). A webhook that is neither in
 * `held` nor in `busy` has lost its lease. The statement doesn't wait for a locked webhook, and fails after 100 ms
 * if one of a webhook's deliveries is locked (D6).
 */
export async function writeOutcomes(
  db: Db,
  all: readonly WebhookOutcomes[],
  leaseMs: number,
): Promise<Flushed> {
  const values = [
    ...columnsOf(all),
    byIdJson(all, flagsOf),
    byIdJson(all, ({ disable }) => clean(disable)),
    byIdJson(all, ({ settled }) => settled),
    rowJson(all),
    promoteJson(all),
    logJson(all),
    ...successColumns(all),
    leaseMs,
    db.worker ?? null,
  ]
  const kept = keepRequestsValues(all)
  const statement = kept === null ? flushStatement(db, values) : keepingStatement(db, [...values, ...kept])
  const [row] = await runQuery<FlushRow>(db, statement)
  if (row === undefined) throw new Error('the flush returned no row')
  const busy = JSON.parse(row.o_busy) as string[]
  const news = new Map((JSON.parse(row.o_news) as FlushedWebhook[]).map((one) => [one.webhookId, one]))
  const unwritten = new Set([...busy, ...(JSON.parse(row.o_lost) as string[])])
  const held = all
    .filter(({ webhookId }) => !unwritten.has(webhookId))
    .map((one) => news.get(one.webhookId) ?? asKnown(one))
  return { held, busy }
}

function asKnown({ webhookId, version }: WebhookOutcomes): FlushedWebhook {
  return { webhookId, state: 'active', dueInMs: null, version }
}

interface FlushRow {
  o_news: string
  o_busy: string
  o_lost: string
}

/**
 * One list for each column. They are most of the statement's text, and of the time the database spends parsing it.
 */
function columnsOf(all: readonly WebhookOutcomes[]): string[] {
  return [
    arrayLiteral(all.map(({ webhookId }) => webhookId)),
    arrayLiteral(all.map(({ token }) => token)),
    numbersLiteral(all.map(({ offset }) => offset)),
    ...usualFlags.map((flag) => numbersLiteral(all.map((one) => Number(one[flag])))),
    numbersLiteral(all.map(({ version }) => version)),
  ]
}

const usualFlags = ['release', 'renew', 'succeeded'] as const
const rareFlags = ['saturated', 'failed', 'changed', 'recovered', 'isInOutage', 'isRepeat'] as const

function flagsOf(one: WebhookOutcomes): string[] | null {
  const flags: string[] = rareFlags.filter((flag) => one[flag])
  if (one.rows.length + one.promote.length > 0) flags.push('troubled')
  return flags.length === 0 ? null : flags
}

/** A JSON object of values that few webhooks have, by webhook id. */
function byIdJson(
  all: readonly WebhookOutcomes[],
  of: (one: WebhookOutcomes) => string | object | null,
): string | null {
  const entries = all.flatMap((one) => {
    const value = of(one)
    return value === null ? [] : [[one.webhookId, value]]
  })
  return entries.length === 0 ? null : JSON.stringify(Object.fromEntries(entries))
}

function rowJson(all: readonly WebhookOutcomes[]): string | null {
  return jsonOf(all, ({ webhookId, rows }) =>
    rows.map((row) => {
      if (row.state === 'gone')
        return { id: webhookId, offset: row.offset, state: row.state, isTimeStopped: row.isTimeStopped }
      const { delayMs, ...rest } = row
      if (rest.formatError !== undefined) rest.formatError = clean(rest.formatError)!
      return { id: webhookId, delay: Math.round(delayMs), ...rest, ...cleanTexts(row), refers: true }
    }),
  )
}

function promoteJson(all: readonly WebhookOutcomes[]): string | null {
  return jsonOf(all, ({ webhookId, promote }) => promote.map((unit) => ({ id: webhookId, unit })))
}

function logJson(all: readonly WebhookOutcomes[]): string | null {
  return jsonOf(all, ({ webhookId, log }) =>
    log.map((line) => ({ id: webhookId, ...line, ...cleanTexts(line) })),
  )
}

/** Null if no webhook has any. */
function successColumns(all: readonly WebhookOutcomes[]): [string, string] | [null, null] {
  if (all.every(({ successes }) => successes === null)) return [null, null]
  return [
    numbersLiteral(all.map(({ successes }) => successes?.count ?? null)),
    jsonList(all.map(({ successes }) => successes?.entries ?? null)),
  ]
}

/** Null if there is nothing, as in most flushes: the function then skips this part. */
function jsonOf(all: readonly WebhookOutcomes[], of: (one: WebhookOutcomes) => object[]): string | null {
  const items = all.flatMap(of)
  return items.length === 0 ? null : JSON.stringify(items)
}

function cleanTexts({ error, answer }: Pick<DeliveryRow, 'error' | 'answer'>) {
  return { error: clean(error), answer: clean(answer) }
}

/**
 * Postgres rejects NUL and unpaired surrogates, and a single rejected text would fail the flush for all webhooks
 * (W4).
 */
function clean(text: string | null): string | null {
  return text === null ? null : text.toWellFormed().replaceAll('\0', '')
}
