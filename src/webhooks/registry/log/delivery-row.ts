import { sql, type SQL } from 'drizzle-orm'
import type { DeliveryReceipt, DeliveryTrouble, WebhookDelivery } from '../../../base/api/delivery.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified } from '../../../postgres/db/run.ts'
import type { SeenEvent } from './delivery-fate.ts'
import type { Fate } from './read-fates.ts'

/** What is stored about a delivery that failed, or that waits for one that did. */
export interface DeliveryRow extends Omit<DeliveryTrouble, 'formatError'> {
  formatError: string | null
  state: NonNullable<SeenEvent['row']>
}

/** An SQL expression for the {@link DeliveryRow} of `deliveries d`; null if a left join found none. */
export function deliveryRow(db: Db): SQL {
  return sql`case when d.state is not null then json_build_object(
    'state', d.state, 'attempts', d.attempts,
    'dueAt', ${isoText(sql`case when d.state = 'retrying' then coalesce(d.planned_at, d.due_at) end`)},
    'nextRequestAt', case when d.state = 'retrying' then (
      select ${isoText(sql`greatest(d.due_at, w.slowed_until)`)} from ${db.tables.webhooks} w where w.id = d.webhook_id) end,
    'status', d.last_status, 'error', d.last_error, 'formatError', d.format_error,
    'answer', coalesce(d.last_answer, (select a.answer from ${db.tables.attempts} a where a.id = d.answer_attempt_id)),
    'updatedAt', ${isoText(sql`d.updated_at`)}) end`
}

/** A success deletes the row, so only the log knows how many attempts it took. Selects `offset` and `attempt`, newest first. */
export function successfulRetries(db: Db, webhookId: SQL, offsets: SQL): SQL {
  return sql`select a."offset", a.attempt from (
      select a.id, a."offset", a.attempt, a.outcome from ${db.tables.attempts} a where a.webhook_id between ${webhookId} and ${webhookId}
      order by a.webhook_id desc, a.id desc limit (select 1000)) a
    where a.outcome = 'delivered' and a.attempt > 1 and a."offset" = any (${offsets}) order by a.id desc`
}

/** An SQL expression for the {@link DeliveryReceipt}s of an event that exists, at one webhook. */
export function receiptsOf(db: Db, webhookId: SQL, offset: SQL): SQL {
  return sql`(select coalesce(json_agg(json_build_object(
      'at', ${isoText(sql`r.o_at`)}, 'status', r.o_status, 'attempt', r.o_attempt, 'url', r.o_url)), '[]')
    from ${qualified(db, 'receipts_of')}(${webhookId}, ${offset}) r)`
}

/**
 * The fields of a delivery that come from its row and its receipts.
 *
 * @param loggedAttempts from {@link successfulRetries}
 */
export function fieldsOfRow(
  row: DeliveryRow | null,
  receipts: DeliveryReceipt[],
  loggedAttempts?: number | null,
): Omit<WebhookDelivery, keyof Fate> {
  return {
    trouble: row && troubleOf(row),
    receipts,
    attempts: row?.attempts ?? loggedAttempts ?? 0,
  }
}

/** Waiting for another event is no trouble. */
function troubleOf(row: DeliveryRow): DeliveryTrouble | null {
  const { state, formatError, ...trouble } = row
  if (state === 'blocked' && trouble.attempts === 0) return null
  return formatError === null ? trouble : { ...trouble, formatError }
}
