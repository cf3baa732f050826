import { isMillraceError } from '../base/errors/millrace-error.ts'
import {
  warnOfMisplacedNext,
  warnOfUnknown,
  warnOnce,
  type Fields,
  type NextOption,
} from '../base/errors/unknown-options.ts'
import { assertAnyTenant, type Warner } from '../base/errors/misspelled-tenant.ts'
import type { CallOptions, PageOptions } from './types.ts'

/** The client logs no errors, so browsers needn't load the app's log, which takes them apart. */
// oxlint-disable-next-line eslint/no-console -- the client has no log of its own
const consoleLog: Warner = { warn: (facts, message) => console.warn(`[millrace] ${message}`, facts) }

export function warnOfNext(option: NextOption, given: object): void {
  warnOfMisplacedNext(consoleLog, option, given)
}

/** For options that don't reach the server, which would refuse the unknown ones. */
export function warnOfOptions(call: string, given: object | undefined, known: Fields): void {
  warnOfUnknown(consoleLog, `client: ${call}`, given, known)
}

/** The query for a page of a list. One that takes a tenant passes that by itself. */
export function pageQuery<Cursor>(
  options: PageOptions<Cursor>,
): Pick<PageOptions<Cursor>, 'limit' | 'cursor'> {
  assertAnyTenant(options)
  warnOfNext('cursor', options)
  return { limit: options.limit, cursor: options.cursor }
}

/** For a call that takes the id of one tenant's thing, and no option but its signal. */
export function signalOf(options: CallOptions | undefined): CallOptions['signal'] {
  assertAnyTenant(options)
  return options?.signal
}

/** For calls that outlast a proxy's answers: a wrong address looks the same. */
export function warnOfProxy(error: unknown): void {
  if (isMillraceError(error) && error.code === 'INTERNAL' && error.retryable)
    warnOnce(
      consoleLog,
      'url',
      `client: something other than Millrace answers with status ${String(error.details.status)}; trying again`,
    )
}
