// The statement that creates something also stores its own result, as a receipt. Both commit or neither does, without
// an interactive transaction, so a key is never "in progress". Of concurrent requests, the receipt's primary key rolls
// back all but one. A repeat runs the same code as the first request, and gets the receipt in place of the statement.
import { sql, SQL, type Query } from 'drizzle-orm'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { openMainQuery } from './adapters/statement-text.ts'
import type { Db, Executor } from './port.ts'
import { receiptLife } from './receipts.ts'
import { runQuery } from './run.ts'

/** What a write has done, now or in the first request. */
export interface Outcome<Row = object, Made = unknown> {
  row: Row | undefined
  made: Made
}

/** A request with an idempotency key. */
export interface KeyedRequest {
  /** As in the table `receipts`. */
  id: string
  /** The outcome of the first request, if this one is known to be a repeat. */
  first?: Outcome
  /** Looks for the receipt, and sets `first`. @throws IDEMPOTENCY_CONFLICT */
  findFirst(): Promise<void>
  seal(made: unknown): Promise<string>
}

/** Describes a write to {@link runOnce}. */
export interface Write<Made> {
  /** The random values that the response needs, as JSON data. They are stored encrypted. */
  made?: Made
  /** Whether the row `r` means that the write has happened. Default: any row does. */
  when?: SQL
  /** The tenant with which the receipt is erased. Default: none. */
  tenant?: string | SQL | null
}

const requests = new WeakMap<Executor, KeyedRequest>()

/** The database for the calls of one request, of which one has to use {@link runOnce}. */
export function forRequest(db: Db, request: KeyedRequest): Db {
  const own = Object.create(db) as Db
  requests.set(own, request)
  return own
}

/** The request that a database of {@link forRequest} belongs to. */
export function requestOf(on: Executor): KeyedRequest | undefined {
  return requests.get(on)
}

/**
 * Runs a write that returns at most one row. On a database of {@link forRequest}, it only happens once for a key. The row
 * is then stored as JSON: it must not contain a secret, and the next release has to understand it.
 *
 * @throws IDEMPOTENCY_CONFLICT; like `runQuery`
 */
export async function runOnce<Row extends object, Made = undefined>(
  on: Executor,
  statement: SQL,
  write: Write<Made> = {},
): Promise<Outcome<Row, Made>> {
  const request = requestOf(on)
  if (request === undefined) return { row: (await runQuery<Row>(on, statement))[0], made: write.made as Made }
  return (request.first ?? (await runWithReceipt(on, statement, write, request))) as Outcome<Row, Made>
}

async function runWithReceipt(
  on: Executor,
  statement: SQL,
  { made, when = sql`true`, tenant = null }: Write<unknown>,
  request: KeyedRequest,
): Promise<Outcome> {
  const saving = new WithRows([
    sql`${statement}
    ), millrace_saved as (
      insert into ${on.tables.receipts} (id, result, sealed, tenant, expires_at)
      select ${request.id}::text, row_to_json(r.*)::text, ${await request.seal(made)}::text, ${tenant}::text,
        now() + ${receiptLife}
      from millrace_rows r where ${when})
    select row_to_json(r.*)::text as result, ${when} as saved from millrace_rows r`,
  ])
  const rows = await runQuery<{ result: string; saved: boolean }>(on, saving).catch(
    (error: MillraceError) => {
      if (error.details.constraint !== 'receipts_pkey') throw error
    },
  )
  const row = rows?.[0]
  // a concurrent repeat may be why nothing has happened: it holds the lock, for example
  if (!row?.saved) await request.findFirst()
  if (request.first) return request.first
  if (!rows) throw new MillraceError('DATABASE_BUSY', 'the idempotency key is just being deleted')
  return { row: row && (JSON.parse(row.result) as object), made }
}

/** A statement whose first main query becomes the common table `millrace_rows`. */
class WithRows extends SQL {
  override toQuery(config: Parameters<SQL['toQuery']>[0]): Query {
    const query = super.toQuery(config)
    return { ...query, sql: openMainQuery(query.sql)! }
  }
}
