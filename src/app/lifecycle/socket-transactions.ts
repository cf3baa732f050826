import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { NeonFetchOptions } from '../../postgres/db/drivers/neon-http.ts'
import type { Db } from '../../postgres/db/port.ts'
import { hasSameLogin } from '../../postgres/db/same-login.ts'
import { databaseOf } from '../../runtime/edge/open-database.ts'
import type { Parts } from './parts.ts'
import type { Opened, Platform } from './platform.ts'

/**
 * Gives a database over HTTP transactions. Each opens a WebSocket and closes it again, so an idle app has no connection,
 * and no socket outlives its invocation.
 */
export function withSocketTransactions(
  db: Db,
  { platform: { process }, parts }: { platform: Platform; parts: Parts },
  { env, settings }: Pick<Opened, 'env' | 'settings'>,
): Db {
  const { httpAddress, schema, environment } = db
  if (httpAddress === undefined) return db

  async function open({ url, gateway }: NeonFetchOptions): Promise<Db> {
    if (url === undefined) throw lacksAddress('is not set')
    // Node 20 has none, but it has TCP
    if (globalThis.WebSocket === undefined && process !== undefined)
      return process.openDb({ ...settings, databaseUrl: url, schema, environment })
    return parts.openNeonSocket({ url, gateway, schema, environment, maxConnections: 1 })
  }
  return {
    ...db,
    async transaction(work) {
      const own = httpAddress()
      const socket = await open(own.url === undefined ? databaseOf(env, settings) : own)
      try {
        if (own.url === undefined && !(await hasSameLogin(db.drizzle, socket)))
          throw lacksAddress('is for another database or role')
        return await socket.transaction((tx) =>
          work({ ...tx, drizzle: db.styled?.(tx.drizzle) ?? tx.drizzle }),
        )
      } finally {
        await socket.close()
      }
    },
  }
}

function lacksAddress(problem: string): MillraceError {
  return new MillraceError(
    'TRANSACTION_UNSUPPORTED',
    `a transaction on Neon needs the database's address, and DATABASE_URL ${problem}: pass \`url\` to createNeonHttpDb, or use a batch`,
  )
}
