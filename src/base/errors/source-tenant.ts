import { invalidInput } from './millrace-error.ts'

/**
 * A stored source without a tenant is the operator's own, and can start the jobs of a declared one (I4). So a missing value
 * must not pass for it.
 *
 * @throws INVALID_INPUT if `tenant` is there, but `null` or `undefined`
 */
export function assertSourceTenant(input: { tenant?: unknown }): void {
  if ('tenant' in Object(input) && (input.tenant ?? null) === null)
    throw invalidInput(
      'tenant',
      `must not be ${String(input.tenant)}: pass the customer's id, or leave \`tenant\` out for a source of your own`,
    )
}
