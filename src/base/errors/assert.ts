import { invalidInput } from './millrace-error.ts'

/**
 * Rejects unknown fields. Otherwise, a misspelled field would have no effect, and nobody would notice.
 *
 * @param known an object that has every allowed field
 * @param at the prefix for the name in the error
 * @throws INVALID_INPUT; `details.field` names the first one
 */
export function assertFields(given: object, known: Readonly<Record<string, true>>, at = ''): void {
  for (const [name, value] of Object.entries(given))
    if (value !== undefined && !Object.hasOwn(known, name))
      throw invalidInput(
        `${at}${name}`,
        name === 'tx' ? 'is an option: pass `{ tx }` last' : 'is not a known field',
      )
}

/**
 * Rejects options that a call doesn't have, where it would do the wrong thing by ignoring them.
 *
 * @param instead what to use in place of each
 * @throws INVALID_INPUT; `details.field` names the first one
 */
export function assertAbsent(given: object, instead: Readonly<Record<string, string>>): void {
  for (const [name, advice] of Object.entries(instead))
    if (Reflect.get(given, name) !== undefined) throw invalidInput(name, `is not an option: use ${advice}`)
}

/**
 * Checks that a value is a whole number within limits, and returns it.
 *
 * @throws INVALID_INPUT; `details.field` is `field`
 */
export function assertInteger(value: unknown, field: string, least = -Infinity, most = Infinity): number {
  if (Number.isSafeInteger(value) && Number(value) >= least && Number(value) <= most) return Number(value)
  const from = least === -Infinity ? '' : ` from ${least}`
  throw invalidInput(field, `must be a whole number${from}${most === Infinity ? '' : ` to ${most}`}`)
}

/**
 * For calls of the library whose counterpart in the client takes an `idempotencyKey`. Ignoring it would create duplicates.
 *
 * @throws INVALID_INPUT
 */
export function assertNoIdempotencyKey(options: object | undefined): void {
  if ((options as { idempotencyKey?: unknown } | undefined)?.idempotencyKey === undefined) return
  throw invalidInput(
    'idempotencyKey',
    'has no effect on this call: pass `{ tx }` to commit it with a unique row of your own, or use `millrace/client`',
  )
}
