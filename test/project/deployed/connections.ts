import pg from 'pg'
import postgres from 'postgres'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { isLoopback } from '../../../src/postgres/db/address/is-local.ts'
import { createNeonFetchDb } from '../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import { createNodeNeonWsDb } from '../../../src/postgres/db/drivers/neon-ws-node.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createPostgresJsDb } from '../../../src/postgres/db/drivers/postgres-js.ts'
import type { CloseWithin, Db } from '../../../src/postgres/db/port.ts'
import { createNeonGateway, type NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import { NotChecked } from './checks.ts'
import { isOnNeon } from './inputs.ts'

/** How a driver gets to the schema. */
export interface Route {
  url: string
  directUrl: string
  schema: string
}

/** A driver at an address. */
export interface Connection {
  db: Db
  /** For the transactions that a check holds open: `db`, or `pg` where that has none. */
  publisher: Db
  /** Whether the gateway stands in for Neon. */
  isImitated: boolean
  /** Cuts what is still running. */
  close(): Promise<void>
}

type Open = (route: Route & { gateway?: NeonGateway; maxConnections: number }) => Db

const drivers = {
  'node-postgres': createNodePostgresDb,
  'postgres-js': openPostgresJs,
  'neon-ws': createNodeNeonWsDb,
  'neon-http': overHttp(createNeonHttpDb),
  'neon-fetch': overHttp(createNeonFetchDb),
} satisfies Record<string, Open>

export type Driver = keyof typeof drivers
export const driverNames = Object.keys(drivers) as Driver[]

/** Small plans allow few connections. */
const maxConnections = 5

/** @throws NotChecked if the driver can't reach such a database */
export async function connect(driver: Driver, route: Route): Promise<Connection> {
  const gateway = driver.startsWith('neon') ? await gatewayTo(route.url) : undefined
  const db = drivers[driver]({ ...route, ...(gateway && { gateway }), maxConnections })
  const publisher = db.capabilities.interactiveTx ? db : createNodePostgresDb({ ...route, maxConnections })
  return {
    db,
    publisher,
    isImitated: gateway !== undefined,
    async close() {
      for (const one of new Set([db, publisher]))
        await (one.close as CloseWithin)({ withinMs: 500, onCut() {} })
      await gateway?.close()
    },
  }
}

/** These drivers hold no connections, and refuse the options for them. */
function overHttp(open: typeof createNeonFetchDb): Open {
  return ({ url, schema, gateway }) => open({ url, schema, ...(gateway && { gateway }) })
}

/** The gateway doesn't encrypt, so it only leads to this computer. */
async function gatewayTo(url: string): Promise<NeonGateway | undefined> {
  if (isOnNeon(url)) return undefined
  if (!isLoopback(url) || new pg.Client(url).ssl) throw new NotChecked('the database is not on Neon')
  return createNeonGateway({ connectionString: url, log: silentLog })
}

/** `pg` reads the address, because postgres.js sends parameters such as `sslrootcert` to the server. */
function openPostgresJs({ url, directUrl, schema }: Route): Db {
  const { host, port, user, password, database, ssl } = new pg.Client(url)
  const connection = { application_name: new URL(url).searchParams.get('application_name') ?? 'millrace' }
  const sql = postgres({
    ...{ host, port, user, database, ssl, connection, pass: password ?? '' },
    ...{ max: maxConnections, prepare: url === directUrl, onnotice() {} },
  })
  const db = createPostgresJsDb({ sql, schema, directUrl })
  return { ...db, close: () => sql.end({ timeout: 0 }).then(() => db.close()) }
}
