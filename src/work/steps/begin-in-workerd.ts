// In workerd, a connection belongs to the invocation that has opened it. A pool that outlives it hands out connections that
// throw, or never answer. Only trying tells: in a Durable Object, or if it keeps no connections, the same pool works.
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import { sqlStateOf } from '../../postgres/db/sql-state.ts'
import { isRefusedConnection } from '../../postgres/db/refused-connection.ts'
import type { StepAttempt } from './step-attempt.ts'

type Work = (tx: unknown) => Promise<unknown>

/** Long enough for the second try of watch-transaction.ts, and shorter than a drain in `waitUntil`. */
const beginMs = 15_000

function notBegun(how: string, cause?: unknown): MillraceError {
  return new MillraceError(
    'DATABASE_UNAVAILABLE',
    `db could not begin a transaction${how}. If it is a pool, a Worker can't use its connections from an earlier request: leave \`db\` out to get Millrace's own Drizzle, or pass \`drizzle({ client: neon(url) })\``,
    { cause },
  )
}

function isExplained(error: unknown): boolean {
  if (isMillraceError(error) && error.code !== 'DATABASE_UNAVAILABLE') return true
  return isRefusedConnection(error) || sqlStateOf(error) !== undefined
}

/** Runs a transaction of the app's own client. If that doesn't begin, and Postgres hasn't said why, the error names the way out. */
export async function beginInWorkerd(
  attempt: StepAttempt,
  begin: (work: Work) => Promise<unknown>,
  work: Work,
): Promise<unknown> {
  let hasBegun = false
  const timer = systemClock.setTimeout(
    () => attempt.cutOff(notBegun(` in ${beginMs / 1000} seconds`)),
    beginMs,
  )
  const endTimer = (): void => systemClock.clearTimeout(timer)
  attempt.signal.addEventListener('abort', endTimer)
  try {
    return await begin((tx) => {
      hasBegun = true
      endTimer()
      return work(tx)
    })
  } catch (error) {
    throw hasBegun || isExplained(error) ? error : notBegun('', error)
  } finally {
    endTimer()
  }
}
