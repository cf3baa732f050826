import { invalidInput } from './millrace-error.ts'

/**
 * A stored source without a tenant is the operator's own, and can start the jobs of a declared one (I4). So a missing value
 * must not pass for it. Whether `null` is one depends on what is stored, so `putSource` checks that.
 *
 * @throws INVALID_INPUT if `tenant` is there, but `undefined`
 */
export function assertSourceTenant(input: { tenant?: unknown }): void {
  if ('tenant' in Object(input) && input.tenant === undefined)
    throw invalidInput(
      'tenant',
      "must not be undefined: pass the customer's id, or leave `tenant` out for a source of your own",
    )
}
