import { isMillraceError } from '../base/errors/millrace-error.ts'
import { warnOnce, type Warner } from '../base/errors/warn-once.ts'

/** The client logs no errors, so browsers needn't load the app's log, which takes them apart. */
// oxlint-disable-next-line eslint/no-console -- the client has no log of its own
const consoleLog: Warner = { warn: (facts, message) => console.warn(`[millrace] ${message}`, facts) }

/** For calls that outlast a proxy's answers: a wrong address looks the same. */
export function warnOfProxy(error: unknown): void {
  if (isMillraceError(error) && error.code === 'INTERNAL' && error.retryable)
    warnOnce(
      consoleLog,
      'url',
      `client: something other than Millrace answers with status ${String(error.details.status)}; trying again`,
    )
}
