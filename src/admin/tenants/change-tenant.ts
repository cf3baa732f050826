import { sql } from 'drizzle-orm'
import { parseBody } from '../../base/api/parse-body.ts'
import { tenantBody, type Tenant, type TenantInput } from '../../base/api/tenant.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { awaitQuiet } from '../../webhooks/registry/await-quiet.ts'
import { getTenant } from './read-tenants.ts'
import { noTenant, toTenant, viewSelect } from './tenant-view.ts'
import type { ByOption } from '../../events/streams/audit.ts'

/**
 * Creates a tenant, or changes the given fields. You don't have to do this: webhooks, keys and events only need the
 * tenant's name. One statement.
 *
 * @throws INVALID_INPUT; CONFLICT while it is being erased
 */
export async function putTenant(
  db: Db,
  tenant: string,
  input: TenantInput = {},
  options: TxOption = {},
): Promise<Tenant> {
  assertTenant(tenant)
  const { description, maxWebhooks } = parseBody(tenantBody, input)
  const on = executorFor(db, options)
  const [row] = await runQuery<{ view: string }>(
    on,
    sql`with page as (
        insert into ${on.tables.tenants} as t (name, description, max_webhooks)
        values (${tenant}::text, ${description ?? null}::text, ${maxWebhooks ?? null}::integer)
        on conflict (name) do update set
          description = case when ${description === undefined}::boolean then t.description else excluded.description end,
          max_webhooks = case when ${maxWebhooks === undefined}::boolean then t.max_webhooks else excluded.max_webhooks end
        where t.erasing_since is null
        returning *
      ) ${viewSelect(on)}`,
  )
  if (row === undefined)
    throw new MillraceError(
      'CONFLICT',
      'the tenant is being erased: finish that with `millrace tenants erase` first',
    )
  return toTenant(row)
}

/**
 * Suspends a tenant: nothing more is sent to its webhooks, and its events wait. Webhooks that are created later are
 * suspended, too. With a clock, it returns when the workers that were delivering have stopped, although requests in
 * flight can still arrive. Without one (in a transaction), workers notice it with their next flush.
 *
 * @throws INVALID_INPUT; CONFLICT while it is being erased
 */
export async function suspendTenant(
  db: Db,
  tenant: string,
  options: TxOption & ByOption & { clock?: Clock } = {},
): Promise<Tenant> {
  const delivering = await setSuspended(db, tenant, true, options)
  const { clock } = options
  if (clock !== undefined) await Promise.all(delivering.map((id) => awaitQuiet(db, id, clock)))
  return getTenant(db, tenant, options)
}

/**
 * Resumes a suspended tenant. Its webhooks continue where they stopped, in order. Those that were paused or
 * disabled stay so.
 *
 * @throws INVALID_INPUT, NOT_FOUND; CONFLICT while it is being erased
 */
export async function resumeTenant(
  db: Db,
  tenant: string,
  options: TxOption & ByOption = {},
): Promise<Tenant> {
  await setSuspended(db, tenant, false, options)
  return getTenant(db, tenant, options)
}

async function setSuspended(
  db: Db,
  tenant: string,
  suspended: boolean,
  options: TxOption & ByOption,
): Promise<string[]> {
  assertTenant(tenant)
  const on = executorFor(db, options)
  assertNoBatch(on, 'suspending or resuming a tenant')
  const [row] = await runQuery<{ delivering: string | null }>(
    on,
    sql`select array_to_json(${qualified(on, 'suspend_tenant')}(${tenant}::text, ${suspended}::boolean,
      ${options.by ? JSON.stringify(options.by) : null}::text::json))::text as delivering`,
  )
  if (row === undefined || row.delivering === null) throw noTenant()
  return JSON.parse(row.delivering) as string[]
}
