import { sql, type SQL } from 'drizzle-orm'
import { belongsToEnvironment } from './environment.ts'
import type { Executor } from './port.ts'
import { runQuery } from './run.ts'

/** A row of `receipts`. */
export interface Receipt {
  result: string
  sealed: string
  ageMs: number
}

/** How long a receipt is kept. */
export const receiptLife = /* @__PURE__ */ sql.raw(`interval '24 hours'`)

/**
 * Finds a receipt that hasn't expired. It also deletes more expired ones than a request adds, so the table stays small
 * without housekeeping. One statement.
 */
export async function findReceipt(on: Executor, id: string): Promise<Receipt | undefined> {
  const [receipt] = await runQuery<Receipt>(
    on,
    sql`with own as (${deleteExpiredReceipts(on, 1, sql`o.id = ${id}::text`)}),
        oldest as (${deleteExpiredReceipts(on, 10)})
      select r.result, r.sealed, (extract(epoch from now() + ${receiptLife} - r.expires_at) * 1000::numeric)::integer as "ageMs"
      from ${on.tables.receipts} r where r.id = ${id}::text and r.expires_at >= now()`,
  )
  return receipt
}

/** Inserts a receipt. Returns false if there is one with this id. One statement. */
export async function insertReceipt(
  on: Executor,
  id: string,
  { result, sealed }: Omit<Receipt, 'ageMs'>,
  tenant: SQL,
): Promise<boolean> {
  const rows = await runQuery(
    on,
    sql`insert into ${on.tables.receipts} (id, result, sealed, tenant, expires_at)
      values (${id}::text, ${result}::text, ${sealed}::text, ${tenant}, now() + ${receiptLife}) on conflict do nothing returning 1`,
  )
  return rows.length > 0
}

/** Replaces a receipt that still has this `sealed`, or with null deletes it. One that was erased stays so. One statement. */
export async function replaceReceipt(
  on: Executor,
  id: string,
  sealed: string,
  next: Omit<Receipt, 'ageMs'> | null,
): Promise<void> {
  const { receipts } = on.tables
  const isOwn = sql`r.id = ${id}::text and r.sealed = ${sealed}::text`
  await runQuery(
    on,
    next === null
      ? sql`delete from ${receipts} r where ${isOwn}`
      : sql`update ${receipts} r set result = ${next.result}::text, sealed = ${next.sealed}::text where ${isOwn}`,
  )
}

/** A statement that returns a row for each receipt that it deletes. It never waits for a lock. */
export function deleteExpiredReceipts(
  on: Executor,
  limit: number,
  which: SQL = belongsToEnvironment(on),
): SQL {
  const { receipts } = on.tables
  return sql`delete from ${receipts} r where r.id = any (array(
      select o.id from ${receipts} o where o.expires_at < now() and ${which}
      order by o.expires_at limit ${limit}::integer for update skip locked))
    returning 1`
}
