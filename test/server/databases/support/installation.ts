import { createFront, type DatabaseApp } from '../../../../src/server/databases/front.ts'
import { joinDatabases } from '../../../../src/server/databases/join-databases.ts'
import {
  createDirectory,
  type Databases,
  type Directory,
} from '../../../../src/server/databases/placements.ts'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { createApp } from '../../../../src/server/http/app.ts'
import { createGate } from '../../../../src/server/http/auth.ts'
import { workRoutes } from '../../../../src/server/http/work-routes.ts'
import { mcpRoutes } from '../../../../src/server/mcp/mcp-routes.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../../src/admin/settings/settings.ts'
import type { Sealer } from '../../../../src/webhooks/sealing/seal.ts'
import type { TargetPolicy } from '../../../../src/webhooks/sending/targets/target-url.ts'
import { createMigratedDatabase } from '../../../support/migrated.ts'
import { sealer } from '../../../support/encryption.ts'

/** Several databases as one installation, and its API. */
export interface Installation {
  databases: Databases
  urls: ReadonlyMap<string, string>
  directory: Directory
  app: DatabaseApp
  /** The API of each database, without the others. */
  apps: ReadonlyMap<string, DatabaseApp>
  rootKey: string
  sealer: Sealer
  /** @throws where there is none */
  db(name: string): Db
  close(): Promise<void>
}

const rootKey = 'Root-key-0123456789'

/**
 * @param names the first is the home database
 * @param targetPolicy default: webhooks may go to this machine
 */
export async function createInstallation(
  names: readonly string[],
  targetPolicy: TargetPolicy = { allowInsecure: true },
): Promise<Installation> {
  const created = await Promise.all(names.map(() => createMigratedDatabase()))
  const urls = new Map(names.map((name, index) => [name, created[index]!.url]))
  const databases = new Map(names.map((name) => [name, createNodePostgresDb({ url: urls.get(name)! })]))
  await joinDatabases(databases)
  const ports = createSystemPorts()
  const db = (name: string): Db => databases.get(name)!
  const gate = createGate({ db: db(names[0]!), rootKey, ports })
  const shared = {
    rootKey,
    ports,
    gate,
    home: db(names[0]!),
    targetPolicy,
    sealer,
    workRoutes,
    mcpRoutes: mcpRoutes(readSettings({}).mcp),
  }
  const apps = new Map(names.map((name) => [name, createApp({ ...shared, db: db(name) })]))
  const directory = createDirectory(databases, ports.clock)
  const app = createFront({
    ...{ databases, directory, ports, gate, allowedOrigins: [], tenantClaim: 'org' },
    appOf: (name) => apps.get(name)!,
  })
  return {
    ...{ databases, urls, directory, app, apps, rootKey, sealer, db },
    async close() {
      await Promise.all(Array.from(databases.values(), (one) => one.close()))
      await Promise.all(created.map((one) => one.drop()))
    },
  }
}
