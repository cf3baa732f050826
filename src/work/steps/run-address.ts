import { sql, type SQL } from 'drizzle-orm'
import type { RunAddress } from '../../base/api/run.ts'
import { isHttpBatch } from '../../postgres/db/batch.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { isObject } from '../../base/json/is-object.ts'
import { assertLabel, assertTenant } from '../../base/names/labels.ts'
import { assertReadableName } from '../../base/names/names.ts'

/** A checked address. Either `id` or `dedupeKey` is null. */
export interface RunKey {
  id: number | null
  dedupeKey: string | null
  /** Whose dedupe key it is; null: that of any one tenant. */
  tenant: string | null
}

/** @throws INVALID_NAME, INVALID_INPUT */
export function keyOfRun(job: string, address: RunAddress): RunKey {
  assertReadableName('job', job)
  if (typeof address === 'number')
    return { id: assertInteger(address, 'id', 0, Number.MAX_SAFE_INTEGER), dedupeKey: null, tenant: null }
  if (typeof address === 'string')
    throw invalidInput('id', 'must be a number, not a string: pass `Number(id)`, or `{ dedupeKey }`')
  if (!isObject(address)) throw invalidInput('id', 'must be a number, or `{ dedupeKey }`')
  assertTenantOrAll(address)
  assertLabel(address.dedupeKey, 'dedupeKey', 256)
  if (address.tenant !== undefined) assertTenant(address.tenant)
  return { id: null, dedupeKey: address.dedupeKey, tenant: address.tenant ?? null }
}

/**
 * An SQL expression: the id of a job's run; null: there is none. The statement fails with CONFLICT if several tenants match.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export function runIdOf(on: Executor, job: string, address: RunAddress): SQL {
  const { id, dedupeKey, tenant } = keyOfRun(job, address)
  return sql`${qualified(on, 'locate_run')}(${job}::text, ${id}::bigint, ${dedupeKey}::text, ${tenant}::text)`
}

/** An SQL expression: see drizzle/functions/jobs/unrouted_through.sql. */
export function unroutedThrough(
  on: Executor,
  job: SQL,
  dedupeKey: SQL,
  tenant: SQL,
  through: SQL = sql`null::bigint`,
): SQL {
  return sql`${qualified(on, 'unrouted_through')}(${job}, ${qualified(on, 'stored_dedupe_key')}(${dedupeKey}, ${tenant}), ${through})`
}

/** An SQL expression: whether an event may be about to start the run. Then don't use {@link runIdOf}, and throw {@link notRouted}. */
export function isUnrouted(on: Executor, job: string, address: RunAddress): SQL {
  // a batch over HTTP has committed before anybody could throw
  if (typeof address === 'number' || isHttpBatch(on.drizzle)) return sql`false`
  const { dedupeKey, tenant = null } = address
  return sql`(${unroutedThrough(on, sql`${job}::text`, sql`${dedupeKey}::text`, sql`${tenant}::text`)} is not null)`
}

/** `afterRouting` catches this. */
export function notRouted(job: string): MillraceError {
  return new MillraceError(
    'DATABASE_BUSY',
    `an event may be about to start the run with this dedupe key, so the call changed nothing: try again. The job "${job}" waits for an open transaction, or for an app that runs its \`runOptions\``,
    { details: { job, reason: 'unrouted' } },
  )
}

/** What `locate_run` raises, for a statement that other calls share. */
export function severalTenants(): MillraceError {
  return new MillraceError(
    'CONFLICT',
    'several tenants have a run with this dedupe key: also pass the tenant, as in { dedupeKey, tenant }',
  )
}

/** An SQL expression: the tenant of the run with this id. */
export function tenantOfRun(on: Executor, id: SQL): SQL {
  return sql`(select u.tenant from ${on.tables.runs} u where u.id = (select ${id}))`
}
