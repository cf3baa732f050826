import type { Deliver } from '../db/after-commit.ts'
import type { Db } from '../db/port.ts'
import type { EdgeApp } from '../edge/choose-driver.ts'
import { openForEach } from '../edge/create-edge.ts'
import { databaseOf, type EdgeOptions } from '../edge/parts.ts'
import { MillraceError } from '../errors/millrace-error.ts'
import { createMillrace } from '../millrace.ts'
import type { Ports } from '../ports/ports.ts'
import { readSettings, type Environment, type Settings } from '../settings/settings.ts'
import type { WebhookOptions } from '../webhooks/registry/webhooks-handle.ts'
import { targetPolicyOf } from '../webhooks/sending/allowed-targets.ts'
import { createFetchSender } from '../webhooks/sending/fetch-sender.ts'
import { keepDeployment, type DeploymentSetup, type KeptDeployment } from './keep-deployment.ts'
import type { AppOptions, Host, Opened, Platform, Running } from './platform.ts'

export interface ConnectionsSetup extends Pick<DeploymentSetup, 'name' | 'declared' | 'usesDrains'> {
  platform: Platform
  options: Pick<AppOptions, 'db' | 'databaseUrl'>
  ports: Ports
  /** What every edge of the app gets. */
  edge: EdgeOptions
  deliver: Deliver
}

/** What an app keeps for one environment. */
export interface Connections extends Opened {
  /** False: there is neither a `db` nor an address, so every statement fails. */
  hasDatabase: boolean
  deployment: KeptDeployment
  /** For a long-lived process: a second pool, so that the app's transactions never keep it from saving outcomes. */
  workDb(): Db
  edgeFor(host: Host, running?: Running): EdgeApp
  close(): Promise<void>
}

/**
 * Reads the settings. Connects with the first statement.
 *
 * @throws INVALID_SETTING with the name of the variable
 */
export function openConnections(setup: ConnectionsSetup, host: Host): Connections {
  const { platform, options, ports, deliver } = setup
  const env = withOptions(host.env, options)
  const settings = readSettings(env)
  assertOneDatabase(settings)
  const given = options.db && { ...options.db, environment: settings.environment, async close() {} }
  const openDb = (): Db | undefined => given ?? platform.process?.openDb(settings)
  let forWork: Db | undefined
  const workDb = (): Db => (forWork ??= openDb()!)
  // in a serverless function, the edge chooses the driver
  const own = host.waitUntil === undefined ? openDb() : given
  const edgeFor = keepEdges(setup, {
    ...setup.edge,
    deployment: () => deployment.get(),
    ...(own && { ownDb: workDb }),
  })
  const db = own ?? edgeFor(host).db(env)
  const store = createMillrace({
    ...{ db, ports, deliver, webhooks: webhookOptions(setup, settings) },
    listen: settings.listen && db.capabilities.listen,
  })
  const opened = { env, settings, ports, store, db: store.db }
  const deployment = keepDeployment({ ...setup, opened, isServerless: host.waitUntil !== undefined })
  return {
    ...{ ...opened, deployment, workDb, edgeFor },
    hasDatabase: given !== undefined || databaseOf(env, settings).url !== undefined,
    close: async () => void (await Promise.all([store.close(), forWork?.close()])),
  }
}

/** Options come before the variables that say the same. */
function withOptions(env: Environment, { databaseUrl, db }: ConnectionsSetup['options']): Environment {
  if (db === undefined)
    return databaseUrl === undefined || databaseUrl === env.DATABASE_URL
      ? env
      : { ...env, DATABASE_URL: databaseUrl, DATABASE_URL_UNPOOLED: undefined }
  return {
    ...env,
    MILLRACE_SCHEMA: db.schema,
    MILLRACE_ENVIRONMENT: db.environment ?? env.MILLRACE_ENVIRONMENT,
  }
}

function assertOneDatabase({ databases }: Settings): void {
  if (databases.length === 0) return
  throw new MillraceError(
    'INVALID_SETTING',
    'MILLRACE_DATABASES is set, but an app uses one database: set DATABASE_URL instead',
    {
      details: { setting: 'MILLRACE_DATABASES' },
    },
  )
}

function keepEdges({ platform, ports }: ConnectionsSetup, shared: EdgeOptions): Connections['edgeFor'] {
  const kept = new WeakMap<EdgeOptions, { edge: EdgeApp; running: Running | undefined }>()
  return ({ edge: ofHost = shared }, running) => {
    const known = kept.get(ofHost)
    if (known !== undefined && known.running === running) return known.edge
    const edge = platform.createEdge(ports, { ...ofHost, ...shared, ...running?.edge })
    kept.set(ofHost, { edge, running })
    return edge
  }
}

function webhookOptions({ platform, ports }: ConnectionsSetup, settings: Settings): WebhookOptions {
  const policy = targetPolicyOf(settings)
  return {
    encryptionKey: settings.encryptionKey ?? undefined,
    previousEncryptionKeys: settings.previousEncryptionKeys,
    targets: policy,
    sender: openForEach(
      () => platform.openSender?.({ policy }) ?? createFetchSender({ fetch: ports.fetch, policy }),
    ),
  }
}
