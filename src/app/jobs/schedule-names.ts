// The names under which the schedules of `job.schedule` are stored. Each tenant has its own names (J9).
import { sql, type SQL } from 'drizzle-orm'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertLabel, assertTenant } from '../../base/names/labels.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { translated } from '../../postgres/db/run.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'

/** The names that a schedule may have. */
export interface StoredNames {
  /** `JOB:NAME`. If that is no valid name of a schedule, as with an e-mail address, a hash keeps it apart from others. */
  usual: string
  /** Its name if another target has the usual one. */
  spare: string
  tenant: string | undefined
  /** Its name if another tenant has the usual one. It is `tenantPrefix` and digits. Undefined: the call has no tenant. */
  ofTenant: string | undefined
  tenantPrefix: string
}

/** Digits have the same order in every collation, so a range of the index finds the names of all tenants. */
const tenantDigits = 15

/** @throws INVALID_INPUT */
export async function storedNamesOf(job: string, name: string, tenant?: string): Promise<StoredNames> {
  assertLabel(name, 'name', 256)
  const whole = `${job}:${name}`
  const valid = whole.replace(/[^\w.:-]/g, '_')
  const hashed = async (text: string): Promise<string> =>
    `${valid.slice(0, 100)}.${(await sha256Hex(text)).slice(0, 24)}`
  const spare = await hashed(`${job}\n${name}`)
  const tenantPrefix = spare.slice(0, -12)
  return {
    usual: valid === whole && whole.length <= 128 ? whole : await hashed(whole),
    spare,
    tenant,
    ofTenant: tenant === undefined ? undefined : tenantPrefix + (await digitsOf(tenant)),
    tenantPrefix,
  }
}

async function digitsOf(tenant: string): Promise<string> {
  assertTenant(tenant)
  return String(parseInt((await sha256Hex(tenant)).slice(0, 12), 16)).padStart(tenantDigits, '0')
}

/** An SQL condition on `schedules`: the row has one of these names. Without a tenant, the name of any tenant counts. */
export function hasNameOf({ tables: { schedules: s } }: Executor, names: StoredNames): SQL {
  const { usual, spare, ofTenant, tenantPrefix } = names
  const [first, last] = ['0', '9'].map((digit) => ofTenant ?? tenantPrefix + digit.repeat(tenantDigits))
  return sql`(${s.name} in (${usual}::text, ${spare}::text)
    or ${s.name} between ${first}::text and ${last}::text and starts_with(${s.name}, ${tenantPrefix}::text))`
}

/**
 * The name to put a schedule under. `a:b:c` may be the cron of that job, a schedule of `a` or of `a:b`, or one that somebody
 * has put. One statement.
 *
 * `twin` is a second schedule of the same tenant, which an earlier release has stored under the usual name.
 *
 * @throws CONFLICT without a tenant, if several tenants have the name
 */
export async function freeName(
  on: Executor,
  job: string,
  names: StoredNames,
): Promise<{ name: string; twin?: string | undefined }> {
  assertNoBatch(on, 'putting a schedule')
  const { usual, spare, tenant, ofTenant } = names
  const { schedules: s } = on.tables
  const rows = await translated(
    on.drizzle
      .select({ name: s.name, kind: s.targetKind, target: s.target, tenant: s.tenant })
      .from(s)
      .where(hasNameOf(on, names))
      .limit(4),
  )
  const ofJob = rows.filter(({ kind, target }) => kind === 'queue' && target === job)
  if (ofTenant === undefined && ofJob.length > 1) throw severalSchedules()
  const found = ofJob.find(({ name }) => name === ofTenant) ?? ofJob[0]
  if (found === undefined)
    return { name: rows.some(({ name }) => name === usual || name === spare) ? spare : usual }
  const isOthers = ofTenant !== undefined && found.tenant !== null && found.tenant !== tenant
  const name = isOthers ? ofTenant : found.name
  return { name, twin: ofJob.find((row) => row.name !== name && row.tenant === tenant)?.name }
}

/** The error for a call without a tenant that could mean several schedules. */
export function severalSchedules(): MillraceError {
  return new MillraceError('CONFLICT', 'several tenants have a schedule of this name: also pass `tenant`', {
    details: { field: 'tenant' },
  })
}
