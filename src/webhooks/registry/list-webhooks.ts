import type { ProblemFilter } from '../../base/api/overview.ts'
import { shortPage } from '../../base/api/page-sizes.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { fittingRows, pageOf } from '../../postgres/db/page-of.ts'
import { sql, type SQL } from 'drizzle-orm'
import type { Webhook, WebhookPage } from '../../base/api/webhook.ts'
import { countLimit } from '../../postgres/db/count-limit.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { isFailing } from './is-failing.ts'
import { failuresCte, hasProblem, problemsOf } from './troubled-webhooks.ts'
import { isWebhookId } from './webhook-id.ts'
import { headsCte, toWebhook, viewSelect } from './webhook-view.ts'

/** The options of {@link listWebhooks}. */
export interface WebhookListRange {
  /** The `next` of the previous page. */
  cursor?: string
  /** The size of the page: 1 to 100, default 20. */
  limit?: number
  /** Only the webhooks of this stream. Default: all. */
  stream?: string
  /** Only the webhooks of this tenant. Default: all. */
  tenant?: string
  /** `true` lists only the webhooks of AI agents, and `false` only the others. Default: both. */
  agents?: boolean
  /**
   * `true` lists only those that are disabled or currently fail every attempt, and `false` only the others. Paused
   * webhooks and those of suspended tenants aren't failing. Default: both.
   */
  failing?: boolean
  /**
   * Only those that are `slowed` for five minutes, `late` by over a minute, `paused` while events wait, or `flaky`, or
   * that have `retrying` or `dead` deliveries. `any` lists all of these, and the failing ones. Each listed webhook then
   * has `problems`. Default: all.
   */
  problem?: ProblemFilter
}

/**
 * Lists webhooks by id, one page at a time. If you follow `next`, you see each webhook that exists the whole time
 * exactly once. A page ends early if the filters are large. One statement.
 *
 * @param within an SQL condition on their stream `s`. Default: all
 * @throws INVALID_INPUT, INVALID_NAME
 */
export async function listWebhooks(db: Db, range: WebhookListRange = {}, within?: SQL): Promise<WebhookPage> {
  const { cursor = '', limit = shortPage.default, stream, tenant, agents, failing, problem } = range
  if (cursor !== '' && !isWebhookId(cursor)) throw invalidInput('cursor', 'must be the `next` of a page')
  assertInteger(limit, 'limit', 1, shortPage.max)
  if (stream !== undefined) assertReadableName('stream', stream)
  if (tenant !== undefined) assertTenant(tenant)
  const { webhooks, streams } = db.tables
  const isOfTenant =
    stream === undefined
      ? sql`w.id = any (array(select t.o_id from ${qualified(db, 'webhooks_of_tenants')}(array[${tenant}::text]) t))`
      : sql`w.tenant = ${tenant}::text`
  const where = sql`w.id > ${cursor}::text ${stream === undefined ? sql`` : sql`and w.stream_id = (select s.id from ${streams} s where s.name = ${stream}::text)`}
      ${tenant === undefined ? sql`` : sql`and ${isOfTenant}`}
      ${within === undefined ? sql`` : sql`and (select ${within} from ${streams} s where s.id = w.stream_id)`}
      ${agents === undefined ? sql`` : sql`and (w.owner is not null) = ${agents}::boolean`}
      ${failing === undefined ? sql`` : sql`and ${isFailing} = ${failing}::boolean`}`
  const wanted = tenant === undefined ? { after: cursor, where, count: limit + 1 } : null
  const list = sql`select w.id, w.filter as data, null::json as headers from ${webhooks} w
    where ${where} ${problem === undefined ? sql`` : sql`and ${hasProblem(db, problem, wanted)}`}
    order by w.id limit ${limit + 1}::integer`
  const problems =
    problem === undefined
      ? sql`null`
      : sql`(select json_object_agg(w.id, ${problemsOf(db, tenant !== undefined)}) from page w)`
  const rows = await runQuery<{ view: string; found: number; problems: string | null }>(
    db,
    sql`with ${problem && sql`${failuresCte(db)},`} page as (
        select w.*, s.name as stream_name, f.found from (${fittingRows(list)}) f
        cross join lateral (select * from ${webhooks} w where w.id = f.id offset 0) w
        join ${streams} s on s.id = w.stream_id
      ), ${headsCte(db)}
      select v.view, (select max(p.found)::integer from page p) as found, ${problems}::text as problems
      from (${viewSelect(db, countLimit(limit))}) v`,
  )
  const { page, next } = pageOf(rows.map(toWebhook), limit, ({ id }) => id, rows[0]?.found)
  const byId = JSON.parse(rows[0]?.problems ?? 'null') as Record<string, Webhook['problems']> | null
  return { webhooks: byId ? page.map((webhook) => ({ ...webhook, problems: byId[webhook.id] })) : page, next }
}
