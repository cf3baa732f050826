import type { types } from '@neondatabase/serverless'
import type { drizzle } from 'drizzle-orm/neon-http'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { uncached } from '../../../base/ports/uncached.ts'
import { defaultSchema, defineTables } from '../../schema/tables.ts'
import { inStyleOf, type BatchDatabase } from '../adapters/http-database.ts'
import type { Db, DrizzlePg } from '../port.ts'
import { createSettingsGuard, type SettingsGuard } from '../settings-guard.ts'
import { gatewayAddress } from './gateway-address.ts'
import { awaitedClient } from './neon-awaited-client.ts'
import { lazyNeonClient, type NeonClient, type NeonDriver } from './neon-client.ts'
import { useGatewayForHttp } from './neon-gateway.ts'
import type { NeonHttpOptions } from './neon-http.ts'
import { sendBatch } from './neon-http-batch.ts'
import { guardedQuery, withTimeLimit } from './neon-settings.ts'
import { storeClosed } from './store-closed.ts'

/** What requests take from Neon's package. */
interface HttpDriver extends NeonDriver {
  types: typeof types
}

/** What a database over HTTP takes from Neon's package and from Drizzle's. */
export interface NeonPackage extends HttpDriver {
  drizzle: typeof drizzle
}

/**
 * `createNeonHttpDb` with packages that the caller has loaded.
 *
 * @param importDriver gives the app's own copy of Neon's package for the requests, if `driver` may be another
 */
export function openNeonHttp(
  driver: NeonPackage,
  options: NeonHttpOptions,
  importDriver?: () => Promise<HttpDriver>,
): Db {
  const { url, schema = defaultSchema, environment = null } = options
  const gateway = gatewayAddress(options.gateway)
  const tables = defineTables(schema)
  const state = { closed: false }
  const own = options.drizzle?.$client as NeonClient | undefined
  if (gateway !== undefined) useGatewayForHttp(driver.neonConfig, gateway)
  const settings = createSettingsGuard(schema)
  const clientOf = (used: HttpDriver): NeonClient =>
    guard(
      own === undefined ? lazyNeonClient(used, url, gateway) : () => own,
      state,
      settings,
      datesAsText(used),
    )
  const client =
    importDriver === undefined ? clientOf(driver) : awaitedClient(() => importDriver().then(clientOf))
  const styled = (tx: DrizzlePg): DrizzlePg =>
    options.drizzle === undefined ? tx : inStyleOf(options.drizzle as DrizzlePg as BatchDatabase, tx)
  return {
    driver: 'neon-http',
    capabilities: { interactiveTx: false, listen: false, sessionLocks: false },
    drizzle: withTimeLimit(keepingTypeParsers(driver, () => driver.drizzle({ client }))),
    tables,
    schema,
    environment,
    httpAddress: () => ({ url, gateway }),
    styled,
    async transaction() {
      throw new MillraceError(
        'TRANSACTION_UNSUPPORTED',
        'neon-http has no interactive transactions: use batch, or neon-ws or node-postgres',
      )
    },
    batch: (work) =>
      sendBatch(
        { ...client, schema } as never,
        (recorder) => styled(keepingTypeParsers(driver, () => driver.drizzle({ client: recorder as never }))),
        work,
      ),
    async connectDirect() {
      throw new MillraceError(
        'LISTEN_UNSUPPORTED',
        'neon-http has no sessions: use neon-ws or node-postgres for LISTEN and migrations',
      )
    },
    async close() {
      state.closed = true
    },
  }
}

/** Rejects calls after `close`, and returns dates as text for this client only. */
function guard(
  client: () => NeonClient,
  state: { closed: boolean },
  settings: SettingsGuard,
  types: object,
): NeonClient {
  function open(): NeonClient {
    if (state.closed) throw storeClosed()
    return client()
  }
  return {
    query: (text: string, values: unknown[] = [], config?: object) =>
      guardedQuery(open(), settings, { text, values, options: { ...config, types: types as never } }),
    transaction: (queries: never, config?: object) =>
      uncached(() => open().transaction(queries, { ...config, types } as never)),
  } as unknown as NeonClient
}

/** The types that Drizzle parses itself: dates, times and intervals, and arrays of them. */
const textIds = [1184, 1114, 1082, 1186, 1231, 1115, 1185, 1187, 1182]

function datesAsText({ types }: HttpDriver): object {
  return {
    getTypeParser: (id: number, format?: 'text' | 'binary') =>
      textIds.includes(id) ? (value: string) => value : types.getTypeParser(id, format as never),
  }
}

/**
 * Drizzle's neon-http replaces Neon's type parsers for the whole process, so others who use the driver would get
 * dates as text. This restores them, and `guard` sets them for our client only.
 */
function keepingTypeParsers<T>({ types }: NeonPackage, make: () => T): T {
  const before = textIds.map((id) => [id, types.getTypeParser(id)] as const)
  try {
    return make()
  } finally {
    for (const [id, parser] of before) types.setTypeParser(id, parser as never)
  }
}
