import { isTransaction } from '../../postgres/db/adapters/clients.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'

/**
 * For optional data before the options. The compiler accepts `{ tx }` as data, and the transactions of some libraries are
 * valid JSON, so the write would silently commit by itself (Q3).
 *
 * @param call how the right call begins
 * @throws INVALID_INPUT
 */
export function assertNoTx(data: unknown, field: string, call: string): void {
  if (isObject(data) && isTransaction(data.tx))
    throw invalidInput(
      field,
      `holds a transaction, which belongs in the options: \`${call}undefined, { tx })\``,
    )
}
