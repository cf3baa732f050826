import { assertNextIn } from '../base/errors/misplaced-next.ts'
import { warnOfUndefinedTenant } from '../base/errors/unknown-options.ts'
import { consoleLog } from '../base/ports/console-log.ts'
import type { PageOptions } from './types.ts'

/** The query for a page of a list. @throws INVALID_INPUT */
export function pageQuery<Cursor>(
  options: PageOptions<Cursor>,
): Pick<PageOptions<Cursor>, 'limit' | 'cursor'> {
  assertNextIn('cursor', options)
  return { limit: options.limit, cursor: options.cursor }
}

/** Warns once of `tenant: undefined`. Not in a browser, whose user can read all that its credentials allow anyway. */
export function warnOfTenant(call: string, given: object | undefined): void {
  if (!('document' in globalThis)) warnOfUndefinedTenant(consoleLog, `client: ${call}`, given)
}
