import { isMillraceError } from '../base/errors/millrace-error.ts'

const warned = new Set<unknown>()

/** For calls that outlast a proxy's answers: a wrong address looks the same. It warns once for each status. */
export function warnOfProxy(error: unknown): void {
  if (!isMillraceError(error) || error.code !== 'INTERNAL' || !error.retryable) return
  const { status } = error.details
  if (warned.has(status)) return
  warned.add(status)
  // oxlint-disable-next-line eslint/no-console -- the client has no log of its own
  console.warn(
    `[millrace] client: something other than Millrace answers with status ${String(status)}; trying again`,
    { option: 'url' },
  )
}
