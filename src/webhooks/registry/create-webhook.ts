import { sql, type SQL } from 'drizzle-orm'
import type { AgentSubscription, CreatedWebhook, WebhookInput } from '../../base/api/webhook.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import { failBatch } from '../../postgres/db/fail-batch.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { runOnce } from '../../postgres/db/run-once.ts'
import { qualified } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { insertionOf, offsetAhead, tooManyWebhooks } from './insert-webhooks.ts'
import { formatFinder } from './known-format.ts'
import { newWebhook, type NewWebhook, type WebhookRules } from './new-webhook.ts'
import { ownLimit } from './quota.ts'
import { headsCte, toWebhook, viewSelect } from './webhook-view.ts'
import { lacksAllTenants } from './all-tenants.ts'
import { typeMatchesNothing, typeProblem, unmatchedType, type Chooser } from './unmatched-type.ts'
import { audited } from '../../events/streams/audit.ts'
import { tenantRequired } from '../../events/streams/has-tenants.ts'

/**
 * If another request creates the same stream at the same time, one retry is enough, because then the stream exists.
 */
const maxTries = 3

/**
 * Creates a webhook, and its stream if needed. With `from: 'now'`, it delivers everything that is published, or
 * whose transaction commits, after this call returns. Events that are published during the call may be delivered,
 * too. One statement, which also wakes delivery, and one before it for a format that this process lacks.
 *
 * @param options.agent the agent's subscription, if it is one
 * @param options.most how many the customer may have on the stream without `maxWebhooks`, or the agent's owner in all. Default: no limit
 * @throws INVALID_INPUT, INVALID_NAME, TARGET_FORBIDDEN, OFFSET_AHEAD; FORBIDDEN if there are that many
 */
export async function createWebhook(
  db: Db,
  input: WebhookInput,
  rules: WebhookRules,
  {
    agent,
    most,
    by,
    linkTypes = null,
    ...options
  }: TxOption & Chooser & { agent?: NewSubscription; most?: number | undefined } = {},
): Promise<CreatedWebhook> {
  const on = executorFor(db, options)
  const webhook = await newWebhook(input, rules, formatFinder(on, rules.formats), agent?.webhookId)
  for (let attempt = 1; attempt <= maxTries; attempt++) {
    const { row, made: shown } = await runOnce<CreateRow, { secret: string }>(
      on,
      createStatement(on, webhook, { agent, most, by, linkTypes }),
      { made: webhook.shown, when: sql`r.view is not null`, tenant: webhook.input.tenant ?? null },
    )
    if (row === undefined) throw new Error('the creation returned no row')
    if (!row.legal) throw offsetAhead(row.last)
    if (row.lacksAllTenants) throw tenantRequired(input.stream)
    if (row.unmatchedType) throw typeMatchesNothing(row.unmatchedType)
    if (row.isFull) throw tooManyWebhooks(most, row.ownLimit)
    if (row.view !== null) {
      return { ...toWebhook({ view: row.view }), ...shown }
    }
  }
  throw new MillraceError('DATABASE_BUSY', 'the stream is being created by another request')
}

interface Terms extends Chooser {
  agent: NewSubscription | undefined
  most: number | undefined
}

/** The fields that make a webhook the subscription of an agent. */
export interface NewSubscription extends Omit<AgentSubscription, 'expiresAt'> {
  webhookId: string
  /** Null: it never expires. */
  ttlMs: number | null
}

interface CreateRow {
  last: string
  legal: boolean
  lacksAllTenants: boolean
  unmatchedType: string | null
  isFull: boolean
  ownLimit: number | null
  view: string | null
}

/**
 * `origin` is empty if another transaction has just created the stream, after this statement's snapshot. If the offset
 * is invalid or `allTenants` is missing, no stream is created.
 */
function createStatement(on: Executor, webhook: NewWebhook, terms: Terms): SQL {
  const { streams } = on.tables
  const { input } = webhook
  const { owner = null, ttlMs = null, webhookId: _, ...subscription } = terms.agent ?? {}
  const columns = { ...webhook.columns, ...(owner !== null && { owner, subscription }) }
  const { given, inserted } = insertionOf(on, [{ ...webhook, columns }], timeIn(ttlMs))
  const subject = {
    streamId: sql`(select s.id from ${streams} s where s.name = ${input.stream}::text)`,
    tenant: sql`${input.tenant ?? null}::text`,
    types: textArray([]),
  }
  const problem = sql`case when not b.legal then 'from is beyond the last offset of this database'::text
    when b.lacks_all_tenants then ${tenantRequired(input.stream).message}::text else ${typeProblem(sql`b.unmatched_type`)} end`
  return sql`
    with ${given},
    bounds as materialized (
      select b.last, coalesce(g.start, 0) <= b.last as legal, ${lacksAllTenants(on, input)} as lacks_all_tenants,
        ${unmatchedType(on, input.types, subject, terms)} as unmatched_type
      from given g, (select ${qualified(on, 'last_offset')}() as last) b),
    found as (select s.id from ${streams} s where s.name = ${input.stream}::text),
    founded as (
      insert into ${streams} (name, retention_owners) select ${input.stream}::text, '{}'::jsonb from bounds b
      where b.legal and not b.lacks_all_tenants and not exists (select from found)
      on conflict (name) do nothing returning id),
    origin as materialized (
      select t.id as stream_id, h.o_horizon as horizon, ${isFull(on, input, terms)} as is_full
      from bounds b, (select id from found union all select id from founded) t
      cross join lateral ${qualified(on, 'horizon')}(t.id) h
      where b.legal and not b.lacks_all_tenants and b.unmatched_type is null),
    admitted as materialized (
      select g.*, o.stream_id, o.horizon, ${isSuspended(on, input.tenant)} as suspended
      from given g, origin o where not o.is_full),
    ${inserted},
    page as (select i.*, ${input.stream}::text as stream_name from inserted i),
    ${headsCte(on)}
    select b.last::text, b.legal, (${viewSelect(on)}) as view,
      b.lacks_all_tenants as "lacksAllTenants", b.unmatched_type as "unmatchedType", ${failBatch(on, problem)} as refused,
      exists (select from origin o where o.is_full) as "isFull",
      ${terms.most === undefined || terms.agent ? sql`null::integer` : ownLimit(on, input.tenant ?? null)} as "ownLimit",
      (select ${qualified(on, 'wake_webhook')}(i.id) from inserted i),
      ${audited(on, 'webhook.created', 'inserted', terms.by)} as audited
    from bounds b`
}

function isFull(on: Executor, input: NewWebhook['input'], { agent, most }: Terms): SQL {
  const tenant = input.tenant ?? null
  if (most === undefined) return sql`false`
  if (agent === undefined)
    return sql`(select q.o_used >= q.o_max from ${qualified(on, 'webhook_quota')}(t.id, ${tenant}::text, ${most}::integer, true) q)`
  return sql`${qualified(on, 'count_webhooks')}(t.id, ${tenant}::text, ${agent.owner}::text, true) >= ${most}::integer`
}

/** The time after this many milliseconds, by the database's clock; null: never. */
export function timeIn(ms: number | null): SQL {
  return sql`clock_timestamp() + ${ms}::double precision * interval '1 millisecond'`
}

/** Webhooks of a suspended tenant are suspended from the start. */
function isSuspended(on: Executor, tenant: string | null = null): SQL {
  return tenant === null ? sql`false` : sql`${qualified(on, 'ensure_tenant')}(${tenant}::text)`
}
