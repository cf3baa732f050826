import { arrayLiteral, numbersLiteral } from '../../../postgres/db/array-literal.ts'
import { toNumber } from '../../../postgres/db/decode.ts'
import { fixedStatement } from '../../../postgres/db/fixed-statement.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import type { StoredEvent } from '../../../events/streams/event.ts'
import { toEvent, type EventRow } from '../../../events/streams/read-events.ts'

/** A failed or waiting delivery, with its event. */
export interface LoadedDelivery {
  webhookId: string
  offset: number
  unit: string | null
  /** The number of attempts so far. */
  attempts: number
  /** Milliseconds until it is due; 0: now. */
  dueInMs: number
  /** For an early try: milliseconds until its attempt is planned; otherwise 0. */
  plannedInMs: number
  /** Null if the event was trimmed from the stream. */
  event: StoredEvent | null
  /** The load reached its limit with this one, and didn't look any further. */
  cut: boolean
}

/** How much to load. */
export interface LoadLimits {
  /** The maximum number for each webhook or unit. */
  each: number
  /** The maximum number in total; null: only the size counts. */
  rows: number | null
  /** Offsets to leave out. */
  skip: readonly number[]
}

/** How many deliveries a webhook gets before it is known how fast its endpoint is. */
export const firstLoadRows = 64
const firstLoad: LoadLimits = { each: firstLoadRows, rows: null, skip: [] }
/** Loading stops after the delivery at which their total size reaches this limit. */
const loadBytes = 1024 * 1024

/** See drizzle/functions/webhooks/read_waiting_deliveries.sql. */
const loadStatement = fixedStatement(
  (
    named,
  ) => `select o_webhook_id, o_offset::text, o_unit, o_attempts, o_due_in_ms::text, o_planned_in_ms::text,
      o_type, o_key, o_tenant, o_data, o_headers, o_published, o_cut
    from ${named('read_waiting_deliveries')}($1::text::text[], $2::text::text[], $3::text::bigint[], $4::integer, $5::integer, $6::integer,
      $7::bigint)`,
)

/**
 * Loads the due retries of some webhooks, the oldest first. With `units`, it loads their deliveries instead, unit by unit and in order.
 *
 * @param version of the claim, for a single webhook: returns null if that was changed since
 */
export async function loadDeliveries(
  db: Db,
  webhookIds: readonly string[],
  units: readonly string[] | null = null,
  { each, rows, skip }: LoadLimits = firstLoad,
  version: number | null = null,
): Promise<LoadedDelivery[] | null> {
  const lists = [arrayLiteral(webhookIds), units && arrayLiteral(units), numbersLiteral(skip)]
  const found = await runQuery<LoadedRow>(db, loadStatement(db, [...lists, each, rows, loadBytes, version]))
  return found[0]?.o_webhook_id === null ? null : found.map(toDelivery)
}

/** `o_type` is null if the event was trimmed. */
interface LoadedRow extends EventRow {
  o_webhook_id: string
  o_unit: string | null
  o_attempts: number
  o_due_in_ms: string
  o_planned_in_ms: string
  o_cut: boolean
}

function toDelivery(row: LoadedRow): LoadedDelivery {
  return {
    webhookId: row.o_webhook_id,
    offset: toNumber(row.o_offset),
    unit: row.o_unit,
    attempts: row.o_attempts,
    dueInMs: toNumber(row.o_due_in_ms),
    plannedInMs: toNumber(row.o_planned_in_ms),
    event: row.o_type === null ? null : toEvent(row),
    cut: row.o_cut,
  }
}
