import type { HTTPQueryOptions } from '@neondatabase/serverless'
import { within } from '../../../base/ports/deadline.ts'
import { systemClock } from '../../../base/ports/system-ports.ts'
import { uncached, uniqueStatement } from '../../../base/ports/uncached.ts'
import type { DrizzlePg } from '../port.ts'
import { limitOwnStatements } from '../run.ts'
import { setUsualSettings, type SettingsGuard } from '../settings-guard.ts'
import type { NeonClient } from './neon-client.ts'
import { statementMs } from './pool.ts'

/** Gives Millrace's statements their time limit: `fetch` waits five minutes on Node, and for ever in workerd. */
export function withTimeLimit(database: DrizzlePg): DrizzlePg {
  return limitOwnStatements(database, (query) =>
    within(systemClock, { ms: statementMs, what: 'a statement' }, Promise.resolve(query)),
  )
}

/**
 * Creates a query of Neon's HTTP client that goes through the guard when it is awaited. Either way, it is one request.
 * Like any other query, it can become part of a batch instead.
 */
export function guardedQuery(
  client: NeonClient,
  guard: SettingsGuard,
  { text, values, options }: { text: string; values: unknown[]; options: HTTPQueryOptions<boolean, boolean> },
): Promise<unknown> {
  const queryOf = (sent: string): ReturnType<NeonClient['query']> =>
    client.query(uniqueStatement(sent), values, options)
  const query = queryOf(text)
  query.execute = () =>
    uncached(() =>
      guard(text, {
        alone: queryOf,
        async inTransaction(sent) {
          const queries = [client.query(setUsualSettings), queryOf(sent)]
          const answers = await client.transaction(queries, { ...options, isolationLevel: 'ReadCommitted' })
          return answers[1]!
        },
      }),
    )
  return query
}
