import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { Log } from '../../base/ports/ports.ts'
import { isOtherCode } from '../jobs/other-code.ts'
import type { DeclaredJob, OnRedeclared } from './declared.ts'
import { isInDevelopment } from './not-live.ts'
import type { Host } from './platform.ts'

/** Whether code may be loaded again: in development and in tests. Without a sign of either, this is production. */
export function mayReload(host: Pick<Host, 'env' | 'isDevelopment'>): boolean {
  const env = { ...globalThis.process?.env, ...host.env }
  if (isInDevelopment({ ...host, env }) || globalThis.process?.execArgv?.includes('--hot')) return true
  if (env.NODE_ENV) return /^(?:dev|local|test)/.test(String(env.NODE_ENV))
  return env.NODE_TEST_CONTEXT !== undefined || /^test\b/.test(String(env.npm_lifecycle_event))
}

/**
 * Refuses a second handler for a job's name, unless a reload may have brought it. Whatever else is declared again replaces
 * the first, with one warning for each name. The text of a function doesn't tell what it has captured, so the same text may
 * be a second bundle, which has to work, or a closure over one request.
 */
export function guardRedeclaring(log: Log, isReload: () => boolean): OnRedeclared {
  const warned = new Set<string>()
  return (kind, name, first, second) => {
    const [old, next] = kind === 'job' ? ([first, second] as DeclaredJob[]) : []
    // a hook follows its job
    if (next?.onEnd !== undefined) return
    const isOther = old !== undefined && isOtherCode(old.run, next!.run)
    const isExpected = isReload()
    if (isOther && !isExpected)
      throw invalidInput(
        'name',
        `is taken: the app already has a job "${name}", with another handler. Rename one of them. For a hot reload, set NODE_ENV=development`,
      )
    const subject = `The ${kind} "${name}"`
    if ((isExpected && !isOther) || warned.has(subject)) return
    warned.add(subject)
    log.warn(
      { [kind]: name },
      `${subject} was declared again, which replaces the first. ${adviceFor(kind, isOther)}`,
    )
  }
}

function adviceFor(kind: string, isOther: boolean): string {
  if (isOther) return 'Unless this is a hot reload, rename one of them: production refuses a second handler'
  if (kind !== 'job') return 'Declare it once, and share its handle'
  return "ALL its runs now use the new handler, and what that has captured, such as one user's request. Declare it once, and pass the rest as data. If these are two jobs, rename one"
}
