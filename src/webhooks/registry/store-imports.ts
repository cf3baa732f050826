import { sql, type SQL } from 'drizzle-orm'
import type { ComparedField } from '../../base/api/webhook-import.ts'
import { bigintArray, textArray } from '../../postgres/db/array-literal.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import type { Candidate } from './import-candidates.ts'
import { insertionOf, startOf } from './insert-webhooks.ts'
import type { NewWebhook } from './new-webhook.ts'
import { ownLimit } from './quota.ts'
import { storedValue } from './stored-fields.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'

export interface Terms extends ByOption {
  stream: string
  most: number | undefined
  isReal: boolean
}

/** See check_imports.sql. */
export interface Verdict {
  is: 'refused' | 'for all' | 'exists' | 'invalid' | 'twin' | 'ahead' | 'full' | 'new'
  refusal?: { code: string; message: string }
  own?: string
  /** Of the webhook `own`. */
  differs?: ComparedField[]
  sealed?: string
  sealedAuth?: string
  other?: string
  otherTenant?: string
  last?: string
  ownLimit?: number
}

/** Looks the endpoints up, and inserts those that are new. One statement. Those without an identity get no verdict. */
export async function storeImports(
  on: Executor,
  candidates: readonly Candidate[],
  terms: Terms,
): Promise<Map<Candidate, Verdict>> {
  // the valid ones come first, so that they have the same places in both lists of the statement
  const asked = [
    ...candidates.filter(({ webhook }) => webhook),
    ...candidates.filter(({ webhook, identity }) => !webhook && identity),
  ]
  const rows =
    asked.length === 0 ? [] : await runQuery<{ verdict: string }>(on, statementOf(on, asked, terms))
  return new Map(rows.map((row, at) => [asked[at]!, JSON.parse(row.verdict) as Verdict]))
}

function statementOf(on: Executor, asked: readonly Candidate[], { stream, most, isReal, by }: Terms): SQL {
  const { streams, webhooks, webhookSecrets } = on.tables
  const valid = asked.flatMap(({ webhook }) => webhook ?? [])
  const { given, inserted } = insertionOf(on, valid)
  const creates = isReal && valid.length > 0
  const streamId = creates
    ? sql`${qualified(on, 'ensure_stream')}(${stream}::text)`
    : sql`(select s.id from ${streams} s where s.name = ${stream}::text)`
  const writes = sql`,
    admitted as materialized (
      select g.*, s.id as stream_id, h.o_horizon as horizon, c.o_suspended as suspended
      from stream s cross join lateral ${qualified(on, 'horizon')}(s.id) h, checked c join given g on g.place = c.o_place
      where c.o_verdict = 'new'),
    ${inserted},
    woken as materialized (
      select ${qualified(on, 'wake_webhooks')}(min(i.stream_id), array_agg(i.id), array_agg(i.format)),
        ${audited(on, 'webhook.created', 'inserted', by)} as audited
      from inserted i where i.state = 'active')`
  return sql`
    with ${given},
    stream as materialized (select ${streamId} as id),
    checked as materialized (
      select c.* from stream s cross join lateral ${qualified(on, 'check_imports')}(s.id,
        ${textArray(asked.map(({ identity }) => identity!.id))},
        ${textArray(asked.map(({ identity }) => identity!.tenant))},
        ${textArray(asked.map(({ webhook }) => (webhook ? comparedUrl(webhook) : null)))},
        ${textArray(asked.map(({ identity }) => String(identity!.shared)))}::boolean[],
        ${bigintArray(asked.map(({ webhook }) => (webhook ? startOf(webhook) : null)))},
        ${most ?? null}::integer, ${creates}::boolean) c)
    ${creates ? writes : sql``}
    select case when c.o_verdict = 'new' and c.o_other is null then '{"is":"new"}' else json_strip_nulls(json_build_object(
        'is', c.o_verdict, 'refusal', c.o_refusal, 'own', c.o_own, 'other', c.o_other,
        'otherTenant', (select w.tenant from ${webhooks} w where w.id = c.o_other),
        'last', case when c.o_verdict = 'ahead' then ${qualified(on, 'last_offset')}()::text end,
        'ownLimit', ${most === undefined ? sql`null::integer` : ownLimit(on, asked[0]!.identity!.tenant)},
        'differs', (select ${differences(on)} from ${webhooks} w where w.id = c.o_own),
        'sealedAuth', (select w.sealed_auth from ${webhooks} w where w.id = c.o_own and g."sealedAuth" is not null),
        'sealed', (select k.sealed from ${webhookSecrets} k where k.webhook_id = c.o_own and k.expires_at is null limit 1)
      ))::text end as verdict
    from checked c left join given g on g.place = c.o_place ${creates ? sql`cross join woken` : sql``}
    order by c.o_place`
}

/** All secret URLs of a service look the same in the database, so they are taken to differ. */
function comparedUrl({ input }: NewWebhook): string {
  return input.auth?.type === 'url' ? '' : input.url
}

/** The fields in which the webhook `w` differs from the endpoint `g`. */
function differences(on: Executor): SQL {
  return sql`array_remove(array[
    case when w.url <> g.url then 'url' end,
    case when w.types::text is distinct from g.types::text[]::text then 'types' end,
    case when w.filter::text is distinct from g.filter then 'filter' end,
    case when w.format <> coalesce(g.format, ${storedValue(on, 'format', null)}) then 'format' end], null)`
}
