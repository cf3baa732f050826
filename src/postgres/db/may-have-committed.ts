import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { isRefusedConnection } from './refused-connection.ts'

const failedAfterWrite = new WeakSet<object>()

/** For a read that follows a write of the same request. If it fails, that write has still committed. */
export function afterWrite<T>(read: Promise<T>): Promise<T> {
  return read.catch((error: unknown) => {
    if (isMillraceError(error)) failedAfterWrite.add(error)
    throw error
  })
}

/**
 * Whether a write that has failed with this error may have committed, because only its answer was lost. Then it has to wake
 * others as if it had succeeded (N5). A wake in vain finds nothing, and does no harm.
 */
export function mayHaveCommitted(error: unknown): boolean {
  if (!isMillraceError(error)) return false
  return failedAfterWrite.has(error) || (error.code === 'DATABASE_UNAVAILABLE' && !isRefusedConnection(error))
}
