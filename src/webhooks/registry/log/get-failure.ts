import { sql, type SQL } from 'drizzle-orm'
import type { CurrentFailure } from '../../../base/api/failure.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { causeOf } from '../../sending/failure-text.ts'
import { noWebhook } from '../get-webhook.ts'
import { isWebhookId } from '../webhook-id.ts'
import type { DeliveryReader } from './read-content.ts'
import { hasShownType } from './shown-types.ts'

/** How many attempts are searched. */
const maxAttempts = 1_000

/**
 * A query for the attempt that is the latest failure of webhook `w` that still matters: nothing has
 * succeeded since, or its event waits for a later retry. An event that is due, as after a redrive, only waits for its turn.
 */
export function latestFailure({ tables: { attempts, deliveries } }: Db): SQL {
  return sql`select coalesce(a.error, concat('answered ', a.status)) as error, a.answer, a.at, a.outcome, a."offset" from (
      select * from ${attempts} a where a.webhook_id between w.id and w.id
      order by a.webhook_id desc, a.id desc limit ${maxAttempts}::integer) a
    where a.outcome <> 'delivered' and (w.failing_since is not null or
      (select d.state = 'retrying' and coalesce(d.planned_at, d.due_at) > now() from ${deliveries} d
        where d.webhook_id = w.id and d."offset" = a."offset"))
    order by a.webhook_id desc, a.id desc limit 1`
}

/**
 * Why a webhook is failing; null: it isn't, the log no longer says why, or the event that failed last was skipped by a seek or
 * given up, so that nobody is urged to retry it. An answer may quote its event, so it is only for a reader of that type. One statement.
 *
 * @throws NOT_FOUND
 */
export async function getWebhookFailure(
  db: Db,
  id: string,
  reader: DeliveryReader = {},
): Promise<CurrentFailure | null> {
  if (!isWebhookId(id)) throw noWebhook()
  const [row] = await runQuery<{
    error: string | null
    answer: string | null
    next: string | null
    changed: boolean | null
  }>(
    db,
    sql`select f.error, case when ${hasShownType(db, reader, sql`w.stream_id`, sql`f."offset"`)} then f.answer end as answer,
        case when w.state = 'active' and not w.suspended then ${isoText(sql`w.due_at`)} end as next,
        w.state = 'active' and w.updated_at > f.at as changed
      from ${db.tables.webhooks} w left join lateral (${latestFailure(db)}) f
        on f.outcome = 'dead' or not exists (
          select from ${db.tables.deliveries} d where d.webhook_id = w.id and d."offset" = f."offset" and d.state = 'dead')
      where w.id = ${id}::text`,
  )
  if (row === undefined) throw noWebhook()
  const { error, answer, next, changed } = row
  if (error === null) return null
  return { cause: causeOf(error), error, answer, nextAttemptAt: next, ...(changed && { changedSince: true }) }
}
