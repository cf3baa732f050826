import { sql, type SQL } from 'drizzle-orm'
import { maxCounted, type Tenant } from '../../base/api/tenant.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { isFailing } from '../../webhooks/registry/is-failing.ts'

/** Selects {@link Tenant} rows as JSON text in `view`, from a CTE `page` with rows of tenants. */
export function viewSelect(on: Executor): SQL {
  const { webhooks, deliveries, apiKeys } = on.tables
  const few = sql`limit ${maxCounted}::integer`
  // one search for the whole page
  const byTenant = sql`(select jsonb_object_agg(w.o_tenant, w.ids) from (
    select w.o_tenant, jsonb_agg(w.o_id) as ids
    from ${qualified(on, 'webhooks_of_tenants')}(array(select t.name from page t)) w group by w.o_tenant) w)`
  const ids = sql`jsonb_array_elements_text(own.ids) as i (id)`
  return sql`select json_build_object(
      'name', p.name, 'description', p.description, 'maxWebhooks', p.max_webhooks,
      'suspendedAt', ${isoText(sql`p.suspended_at`)},
      'webhooks', least(coalesce(jsonb_array_length(own.ids), 0), ${maxCounted}::integer),
      'failing', (select count(*) from (
        select from ${ids} where (select ${isFailing} from ${webhooks} w where w.id = i.id) ${few}) w),
      'dead', (select count(*) from (
        select from ${ids} cross join lateral (select from ${deliveries} d where d.webhook_id = i.id and d.state = 'dead'
          order by d."offset" limit (select ${maxCounted}::integer)) d ${few}) d),
      'keys', (select count(*) from (select from ${apiKeys} k where k.tenant = p.name and cardinality(k.scopes) > 0 ${few}) k),
      'lastEventAt', ${isoText(sql`${qualified(on, 'last_event_at')}(p.name)`)},
      'erasingSince', ${isoText(sql`p.erasing_since`)}, 'createdAt', ${isoText(sql`p.created_at`)}
    )::text as view
    from page p
    cross join lateral (select ${byTenant} -> p.name as ids offset 0) own
    order by p.name collate "C"`
}

/** Converts a row of {@link viewSelect} to a {@link Tenant}. */
export function toTenant({ view }: { view: string }): Tenant {
  return JSON.parse(view) as Tenant
}

/** The error for an unknown tenant. */
export function noTenant(): MillraceError {
  return new MillraceError('NOT_FOUND', 'there is no such tenant')
}
