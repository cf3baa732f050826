import { checkSharedLimit, type LimitOptions, type SharedLimit } from '../../work/jobs/shared-limits.ts'
import type { Declared } from '../lifecycle/declared.ts'

/**
 * Declares a limit. It is stored with the jobs that have it, so one without jobs does nothing.
 *
 * @throws INVALID_NAME; INVALID_INPUT
 */
export function declareLimit(declared: Declared, name: string, options: LimitOptions): SharedLimit {
  checkSharedLimit({ name, options })
  const limit = { name, options: { ...options } }
  declared.limits.add(name, limit)
  return limit
}
