import { arrayLiteral, numbersLiteral } from '../../../postgres/db/array-literal.ts'
import { toNumber } from '../../../postgres/db/decode.ts'
import { fixedStatement } from '../../../postgres/db/fixed-statement.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { publishTime, type StoredEvent } from '../../../events/streams/event.ts'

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

/** Loads the due retries of some webhooks, the oldest first, in one statement. */
export function loadDueDeliveries(
  db: Db,
  webhookIds: readonly string[],
  limits: LoadLimits = firstLoad,
): Promise<LoadedDelivery[]> {
  return load(db, webhookIds, null, limits)
}

/** Loads the deliveries in some ordering units of a webhook, unit by unit and in order, in one statement. */
export function loadUnits(
  db: Db,
  webhookId: string,
  units: readonly string[],
  limits: LoadLimits = firstLoad,
): Promise<LoadedDelivery[]> {
  return load(db, [webhookId], units, limits)
}

/** See drizzle/functions/webhooks/load_deliveries.sql. */
const loadStatement = fixedStatement(
  (
    named,
  ) => `select webhook_id, "offset"::text, unit, attempts, due_in_ms::text, type, key, tenant, data, headers, published, cut
    from ${named('load_deliveries')}($1::text::text[], $2::text::text[], $3::text::bigint[], $4::integer, $5::integer, $6::integer)
      as d (webhook_id, "offset", unit, attempts, due_in_ms, type, key, tenant, data, headers, published, cut)`,
)

async function load(
  db: Db,
  webhookIds: readonly string[],
  units: readonly string[] | null,
  { each, rows, skip }: LoadLimits,
): Promise<LoadedDelivery[]> {
  const lists = [arrayLiteral(webhookIds), units && arrayLiteral(units), numbersLiteral(skip)]
  return (await runQuery<LoadedRow>(db, loadStatement(db, [...lists, each, rows, loadBytes]))).map(toDelivery)
}

interface LoadedRow {
  webhook_id: string
  offset: string
  unit: string | null
  attempts: number
  due_in_ms: string
  type: string | null
  key: string | null
  tenant: string | null
  data: string
  headers: string | null
  published: string
  cut: boolean
}

function toDelivery(row: LoadedRow): LoadedDelivery {
  const offset = toNumber(row.offset)
  const inMs = toNumber(row.due_in_ms)
  const event =
    row.type === null
      ? null
      : {
          offset,
          type: row.type,
          key: row.key,
          tenant: row.tenant,
          dataText: row.data,
          headers: row.headers === null ? null : (JSON.parse(row.headers) as Record<string, string>),
          ...publishTime(row.published),
        }
  return {
    webhookId: row.webhook_id,
    offset,
    unit: row.unit,
    attempts: row.attempts,
    dueInMs: Math.max(inMs, 0),
    plannedInMs: Math.max(-inMs, 0),
    event,
    cut: row.cut,
  }
}
