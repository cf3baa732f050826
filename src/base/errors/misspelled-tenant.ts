import { invalidInput } from './millrace-error.ts'

/** What other products call a tenant, in lower case and without separators. */
const synonym = /^(customer|org|organi[sz]ation|account|workspace|team|app|application)(u?id)?$/
/** `tenant` within a name, or by itself with letters that are wrong, missing, doubled or swapped. */
const misspelling = /tenant|^(t[aei]?n+([aei]n*)?t|tenan|[aent]{6})(id)?s?$/

/** The first field that seems to be meant as the tenant, such as `tenantId`; undefined: there is none. */
export function findMisspelledTenant(given: object): string | undefined {
  return Object.entries(given).find(([name, value]) => {
    if (name === 'tenant' || !isId(value)) return false
    const plain = name.toLowerCase().replace(/[^a-z]/g, '')
    return misspelling.test(plain) || synonym.test(plain)
  })?.[0]
}

function isId(value: unknown): boolean {
  return ['string', 'number', 'bigint'].includes(typeof value) || Array.isArray(value)
}

/**
 * For calls that cover all tenants if they get none: rejects a tenant under another name, or in the wrong argument.
 * Other unknown fields pass, because correct programs pass objects with more fields than a call reads.
 *
 * @param given the argument that takes `tenant`
 * @param options an argument that doesn't
 * @throws INVALID_INPUT; `details.field` names the field
 */
export function assertTenantSpelling(given: { tenant?: unknown } | undefined, options?: object): void {
  if (given?.tenant !== undefined) return
  const name = findMisspelledTenant(given ?? {})
  if (name !== undefined)
    throw invalidInput(name, 'is not a known field: use `tenant`, or the call covers all tenants')
  assertNoTenant(options, 'pass it in the argument before')
}

/**
 * Rejects a tenant in options that can't limit a call to it.
 *
 * @throws INVALID_INPUT, with `advice` in its message
 */
export function assertNoTenant(options: object | undefined, advice: string): void {
  if (isId((options as { tenant?: unknown } | undefined)?.tenant))
    throw invalidInput('tenant', `has no effect here: ${advice}`)
}

/**
 * For calls that take an id, and for lists and bulk actions that can't select by tenant.
 *
 * @throws INVALID_INPUT if the options have a tenant
 */
export function assertAnyTenant(options: object | undefined): void {
  assertNoTenant(options, 'the call reaches every tenant, so check the `tenant` of what you read')
}

/** The part of a log that this folder needs. */
export interface Warner {
  warn(facts: object, message: string): void
}
