import { invalidInput } from './millrace-error.ts'
import type { Noting } from './overloads.ts'

/**
 * Intersect the argument that takes `tenant` with this, and let the call infer `Shape`. Without `exactOptionalPropertyTypes`,
 * `tenant?: string` alone would accept a value that may be undefined. Not for a call that returns a page: in a loop over
 * `next`, the compiler couldn't infer the page's type.
 */
export type SureTenant<Shape> = Noting<Shape> &
  (Shape extends { tenant: infer Tenant }
    ? [Tenant] extends [string]
      ? unknown
      : { tenant: string }
    : unknown)

/**
 * For calls that cover all tenants if they get none. Only leaving `tenant` out means all: a missing value is usually a login
 * without its customer. Rejects `null`, `undefined` and an empty text.
 * It also rejects an argument that can't have the field, such as the tenant's id alone.
 *
 * @param given the argument that takes `tenant`, as the user wrote it
 * @throws INVALID_INPUT; `details.field` names the field
 */
export function assertTenantOrAll(given: object | undefined): void {
  if (given !== undefined && given !== null && !hasFields(given))
    throw invalidInput('options', 'must be a plain object, such as `{ tenant }`')
  const { tenant }: { tenant?: unknown } = given ?? {}
  if ('tenant' in Object(given) && (tenant ?? '') === '')
    throw invalidInput(
      'tenant',
      `must not be ${tenant === '' ? 'empty' : String(tenant)}: pass the customer's id. If the user has none, refuse their request: a call without \`tenant\` is only for your own staff`,
    )
}

/** A list, a `Map`, `URLSearchParams` and a promise keep their contents elsewhere. */
function hasFields(given: unknown): boolean {
  return typeof given === 'object' && !(Symbol.iterator in given!) && !(given instanceof Promise)
}

/** To spread into such a call, where no tenant is known to mean all, as for a flag that wasn't given. Never for a user's value. */
export function tenantField(tenant: string | null | undefined): { tenant?: string } {
  return tenant === undefined || tenant === null ? {} : { tenant }
}
