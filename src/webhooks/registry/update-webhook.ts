import { sql, type SQL } from 'drizzle-orm'
import type { Webhook, WebhookChange, WebhookSettings } from '../../base/api/webhook.ts'
import { builtInFormats } from '../../base/api/webhook-format.ts'
import { bigintArray, textArray } from '../../postgres/db/array-literal.ts'
import { failBatch } from '../../postgres/db/fail-batch.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { defaultScheduleMs } from '../engine/attempt/retry-policy.ts'
import { harmlessStep } from '../engine/claim/versions.ts'
import { storesCredentials } from '../sealing/credential-headers.ts'
import type { Sealer } from '../sealing/seal.ts'
import { credentialAssignments, exposedField, hasSecretHeaders, otherOrigin } from './credentials.ts'
import { forgetSpans } from './forget-spans.ts'
import { noWebhook } from './get-webhook.ts'
import type { TargetPolicy } from '../sending/targets/target-url.ts'
import { isWebhookId } from './webhook-id.ts'
import { columnOf, storedValue, type Column, type StoredField } from './stored-fields.ts'
import { headersAfter, keepingSecretHeaders } from './secret-headers.ts'
import { checkedChange, type WithSecretUrl } from './secret-url.ts'
import { settleAfter } from './settle-after.ts'
import { headsCte, toWebhook, viewSelect } from './webhook-view.ts'
import { assertWithoutTenant } from './all-tenants.ts'
import { typeMatchesNothing, typeProblem, unmatchedType, type Chooser } from './unmatched-type.ts'
import { audited } from '../../events/streams/audit.ts'

/**
 * Changes some settings and leaves the others as they are. A worker that is currently delivering finishes its
 * requests and starts again with the new settings. If the URL, the credentials or the headers have changed, it aborts
 * those that take longer than a second, and sends their events again.
 * Retries that are waiting longer than a new `scheduleMs` says are brought forward. One statement, and
 * another each for `url` or `auth`, for `allTenants`, and for a credential in `headers`.
 *
 * @throws NOT_FOUND, INVALID_INPUT, TARGET_FORBIDDEN; INVALID_SETTING for credentials without an encryption key
 */
export async function updateWebhook(
  db: Db,
  id: string,
  change: WebhookChange,
  rules: { policy: TargetPolicy; sealer?: Sealer | null },
  options: TxOption & Chooser = {},
): Promise<Webhook> {
  if (!isWebhookId(id)) throw noWebhook()
  const on = executorFor(db, options)
  const { policy, sealer = null } = rules
  const given = await checkedChange(on, id, change, policy)
  const { change: checked, isCurrent } = await keepingSecretHeaders(on, id, given, sealer)
  if (checked.allTenants) await assertWithoutTenant(on, id)
  const { auth: _, secretHeaders, headers, metadata, ...settings } = checked
  const assignments = Object.entries(settings).flatMap(([name, value]) => {
    const field = name as StoredField
    return value === undefined ? [] : [sql`${columnOf(on, field)} = ${storedValue(on, field, value)}`]
  })
  if (headers !== undefined || secretHeaders !== undefined)
    assignments.push(sql`headers = ${headersAfter(on, checked)}`)
  if (metadata !== undefined) assignments.push(sql`metadata = ${withImportedFrom(on, metadata ?? {})}`)
  assignments.push(...(await credentialAssignments(on, sealer, id, checked)))
  const reschedules = checked.scheduleMs !== undefined
  // The endpoint that has asked us to slow down may be another one now. The pause between a recovery's steps keeps the order.
  if (checked.url !== undefined)
    assignments.push(sql`slowdown_ends_at = null, slowed_until = case
      when recovered_through is not null and recovering_until > now() and slowed_until >= recovering_until then recovering_until end`)
  const wake =
    reschedules || checked.url !== undefined
      ? settleAfter(on, sql`u.id`, reschedules ? 'sooner' : 'updated')
      : sql`${qualified(on, 'wake_webhook')}(u.id)`
  const { webhooks, webhookSpans, streams } = on.tables
  const subject = { streamId: sql`l.stream_id`, tenant: sql`l.tenant`, types: sql`l.types` }
  const [row] = await runQuery<{ view: string; unmatched: string | null }>(
    on,
    sql`with locked as materialized (
        select * from ${webhooks} where id = ${id}::text for no key update
      ), unmatched as materialized (
        select ${unmatchedType(on, checked.types, subject, options)} as entry from locked l
      ), updated as (
        update ${webhooks} set ${sql.join([...assignments, outdating(on, checked), sql`updated_at = clock_timestamp()`], sql`, `)}
        where id = (select l.id from locked l) and ${exposedField(checked)} is null and ${isCurrent ?? sql`true`}
          and (select n.entry from unmatched n) is null returning *
      ), taking as (
        insert into ${webhookSpans} (webhook_id, after, types, filter)
        select u.id, u."offset", u.types, u.filter from updated u where ${checked.types !== undefined || checked.filter !== undefined}::boolean
        on conflict (webhook_id, after) do update set skipped = false, types = excluded.types, filter = excluded.filter
        returning webhook_id as id, after as place
      ), ${forgetSpans(on, sql`select * from taking`)}, page as (
        select u.*, s.name as stream_name from updated u join ${streams} s on s.id = u.stream_id
      ), ${headsCte(on)}${reschedules ? sql`, ${bringRetriesForward(on)}` : sql``}
      select null::text as unmatched, v.view, ${wake}, ${qualified(on, 'wake_stream')}(u.stream_id),
        ${audited(on, 'webhook.updated', 'updated', options.by, changedFields(on, checked), sql`l.url`)} as audited
      from (${viewSelect(on)}) v cross join updated u cross join locked l
      union all select n.entry, ${failBatch(on, typeProblem(sql`n.entry`))}, null, null, null from unmatched n where n.entry is not null`,
  )
  if (row?.unmatched) throw typeMatchesNothing(row.unmatched)
  if (row !== undefined) return toWebhook(row)
  const field = await refusedField(on, id, checked)
  // somebody else has changed the secret headers that this change keeps
  if (field === null && isCurrent !== undefined) return updateWebhook(db, id, change, rules, options)
  throw otherOrigin(field ?? 'auth')
}

/** Compares the webhook before (`l`) and after (`u`), because a form sends all its fields. Encrypted values always differ. */
function changedFields(on: Executor, change: WithSecretUrl<WebhookChange>): Record<string, SQL> {
  const isSecretUrl = change.auth?.type === 'url'
  const sealed: Record<string, Column> = {
    [isSecretUrl ? 'url' : 'auth']: 'sealedAuth',
    secretHeaders: 'sealedHeaders',
  }
  const fields: Record<string, SQL> = {}
  for (const [name, value] of Object.entries(change)) {
    if (value === undefined || (isSecretUrl && name === 'auth')) continue
    const column = columnOf(on, sealed[name] ?? (name as StoredField))
    fields[name] = sql`l.${column}::text is distinct from u.${column}::text`
  }
  if (fields.secretHeaders)
    fields.secretHeaders = sql`(${fields.secretHeaders} or ${storesCredentials(sql`l.headers`)})`
  return fields
}

/** Without `importedFrom`, the next import would create the webhook again. Joined as text, because jsonb reorders keys. */
function withImportedFrom(on: Executor, metadata: Record<string, string>): SQL {
  const given = storedValue(on, 'metadata', metadata)
  if (Object.hasOwn(metadata, 'importedFrom')) return given
  const start = JSON.stringify({ ...metadata, importedFrom: null }).slice(0, -'null}'.length)
  const stored = sql`(${on.tables.webhooks.metadata} -> 'importedFrom'::text)::text`
  return sql`coalesce((${start}::text || ${stored} || '}'::text)::json, ${given})`
}

/** @throws NOT_FOUND */
async function refusedField(
  on: Executor,
  id: string,
  change: WithSecretUrl<WebhookChange>,
): Promise<string | null> {
  const [row] = await runQuery<{ field: string | null }>(
    on,
    sql`select ${exposedField(change)} as field from ${on.tables.webhooks} where id = ${id}::text`,
  )
  if (row === undefined) throw noWebhook()
  return row.field
}

/** A part of the statement above, which still sees the webhook as it was. Early tries end with the default schedule. */
function bringRetriesForward({ tables: { webhooks, deliveries } }: Executor): SQL {
  const dueAt = sql`d.updated_at
    + u.delays[least(d.attempts + 1, cardinality(u.delays))]::double precision * interval '1 ms'`
  return sql`sooner as (
    update ${deliveries} d set due_at = least(coalesce(d.planned_at, d.due_at), ${dueAt}),
      planned_at = null, early_from = null, lent_through = null
    from (
      select u.id, coalesce(u.schedule_ms, ${bigintArray(defaultScheduleMs)}) as delays
      from updated u join ${webhooks} was on was.id = u.id
      where was.schedule_ms::text is distinct from u.schedule_ms::text
    ) u
    where d.webhook_id = u.id and d.state = 'retrying' and (d.due_at > ${dueAt} or d.early_from is not null)
    returning 1)`
}

/** Fields that no delivery in a built-in format depends on. */
const notes = new Set(['description', 'metadata', 'allTenants'])

/** Whether a setting is part of a request. A form sends those even if they haven't changed. */
const ofRequest: Record<keyof WebhookSettings, boolean> = {
  url: true,
  headers: true,
  eventHeaders: true,
  headerPrefix: true,
  types: false,
  filter: false,
  rateLimit: false,
  timeoutMs: false,
  description: false,
  metadata: false,
  maxAttempts: false,
  scheduleMs: false,
  jitterPercent: false,
  giveUpOn: false,
  logAnswers: false,
  disableAfterMs: false,
}

/** An SQL condition: the change makes requests in flight wrong. Encrypted credentials can't be compared. */
function changesRequest(on: Executor, change: WithSecretUrl<WebhookChange>): SQL {
  const { sealedAuth } = on.tables.webhooks
  const { auth, secretHeaders } = change
  const differences = (Object.keys(ofRequest) as (keyof WebhookSettings)[])
    .filter((field) => ofRequest[field] && change[field] !== undefined)
    .map((field) => {
      const after = field === 'headers' ? headersAfter(on, change) : storedValue(on, field, change[field])
      return sql`${columnOf(on, field)}::text is distinct from ${after}::text`
    })
  if (auth || Object.keys(secretHeaders ?? {}).length > 0) return sql`true`
  if (auth !== undefined) differences.push(sql`${sealedAuth} is not null`)
  if (secretHeaders !== undefined) differences.push(hasSecretHeaders())
  return sql.join([sql`false`, ...differences], sql` or `)
}

/** Makes the worker that is delivering notice the change. */
function outdating(on: Executor, change: WithSecretUrl<WebhookChange>): SQL {
  const { format, leaseVersion } = on.tables.webhooks
  const isNoted = Object.keys(change).every((name) => notes.has(name))
  const step = sql`case when ${changesRequest(on, change)} then 1
    when ${isNoted}::boolean and ${format} = any (${textArray(builtInFormats)}) then 0
    else ${harmlessStep}::integer end`
  return sql`lease_version = ${leaseVersion} + ${step}`
}
