import { assertFields } from '../../base/errors/unknown-options.ts'

/**
 * Rejects unknown options of a call that may also be a callback, as in `afterAll(app.close)`. What a test runner or a
 * server passes then has a class, or many fields and none of ours.
 *
 * @throws INVALID_INPUT
 */
export function assertCallbackOptions<Options>(given: unknown, known: Record<keyof Options, 1>): void {
  if (typeof given !== 'object' || given?.constructor?.name !== 'Object') return
  const names = Object.keys(given)
  if (names.length <= 3 || names.some((name) => Object.hasOwn(known, name))) assertFields(given, known)
}
