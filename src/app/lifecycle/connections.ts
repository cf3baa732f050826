import type { Hono } from 'hono'
import type { Deliver } from '../../postgres/db/after-commit.ts'
import type { Target } from '../../postgres/db/calls.ts'
import type { CloseWithin, Db } from '../../postgres/db/port.ts'
import { databaseOf, openForFunctions } from '../../runtime/edge/open-database.ts'
import { createDrains, type Drains } from '../../runtime/edge/drain-dispatcher.ts'
import { drainSetupOf } from '../../runtime/edge/drain-setup.ts'
import type { PlatformLimits } from '../../runtime/edge/limits.ts'
import { syncDeployment } from '../../runtime/edge/sync-deployment.ts'
import type { Dispatcher } from '../../runtime/host/dispatcher.ts'
import { createResources, openForEach, type Resources } from '../../runtime/host/resources.ts'
import { openStore } from '../../store.ts'
import { onceFor } from '../../base/ports/once-for.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { orderOf, type StopOrder } from '../../base/ports/stop-order.ts'
import { readAppSettings } from '../../admin/settings/app-settings.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import { warnOfMistakenSettings } from '../../admin/settings/unknown-settings.ts'
import type { WebhookOptions } from '../../webhooks/registry/webhooks-handle.ts'
import { targetPolicyOf } from '../../webhooks/sending/targets/allowed-targets.ts'
import type { JobRouter } from '../../work/steps/await-routing.ts'
import { BriefListener } from './brief-listener.ts'
import { createDeclaringRemote } from './declaring-remote.ts'
import { detachedInInvocation, withDetachedWake } from './detach.ts'
import { declaringFirst, type AfterDeclaring } from './first-call.ts'
import { createJobRouters } from './job-routers.ts'
import { localFormatsOf } from '../streams/formats.ts'
import { keepDeployment, type DeploymentSetup, type KeptDeployment } from './keep-deployment.ts'
import { servedJob } from '../jobs/run-messages.ts'
import { environmentOf, isInDevelopment } from './not-live.ts'
import type { Parts } from './parts.ts'
import type { AppOptions, Host, Opened, Platform } from './platform.ts'
import { withSocketTransactions } from './socket-transactions.ts'

export interface ConnectionsSetup extends Pick<DeploymentSetup, 'declared' | 'usesDrains' | 'standing'> {
  platform: Platform
  parts: Parts
  /** Whether the app is started, or under test. */
  runsJobs(): boolean
  options: Pick<AppOptions, 'db' | 'databaseUrl' | 'name' | 'around' | 'authorize'>
  basePath: string
  ports: Ports
  deliver: Deliver
  /** Where the caller runs. */
  host(): Host
}

/** What an app keeps for one environment. */
export interface Connections extends Opened, Target {
  /** False: there is neither a `db` nor an address, so every statement fails. */
  hasDatabase: boolean
  /** What tells it from other apps in the process. */
  identity: { address: string | null; name: string | undefined }
  deployment: KeptDeployment
  afterDeclaring: AfterDeclaring
  routerOf(job: string): JobRouter | undefined
  /** For `job.result`. Undefined in a serverless function. */
  listener: BriefListener | undefined
  /** The dispatcher of a web process or a script. */
  remote: Dispatcher
  /** The dispatcher of a serverless function; the same for the same object. */
  drainsWithin(limits?: PlatformLimits): Drains
  /** What `start` works with. */
  forProcess(): Resources
  /** @throws INVALID_SETTING without a root key */
  apiOf(dispatcher: Dispatcher): Promise<Hono>
  stopWorkers(order: StopOrder): void
  close(order?: StopOrder): Promise<void>
}

const usualLimits: PlatformLimits = {}

/**
 * Reads the settings. Connects with the first statement.
 *
 * @throws INVALID_SETTING with the name of the variable
 */
export function openConnections(setup: ConnectionsSetup, host: Host): Connections {
  const { platform, options, ports, deliver } = setup
  const env = withOptions(host.env, options)
  const given = readAppSettings(env, ports.log)
  const settings = { ...given, environment: environmentOf({ ...host, env }, given) }
  const isServerless = host.waitUntil !== undefined
  const stopping = new AbortController()
  const openDb = (isForFunctions: boolean): Db =>
    closingInTime(chooseDb(setup, { env, settings }, isForFunctions), stopping.signal, ports)
  // two pools, so that the app's transactions never keep a worker or a drain from saving its outcomes
  const db = withSocketTransactions(openDb(isServerless), setup, { env, settings })
  const resources = createResources({
    settings,
    ports,
    db: openDb(isServerless),
    openSender: platform.openSender,
    formats: localFormatsOf(setup.declared, env),
  })
  const { store, telling } = openStore({
    ...{ db, ports, deliver, webhooks: webhookOptions(resources) },
    ...{ pollMinMs: settings.poll.minMs, pollMaxMs: settings.poll.maxMs },
    listen: settings.listen && db.capabilities.listen,
    stopping: stopping.signal,
  })
  const { sealer, formats } = resources
  const opened = { env, settings, ports, store, db: store.db, sealer, formats }
  const isDevelopment = isInDevelopment(host)
  const { name, around } = options
  const deployment = keepDeployment({ ...setup, name, around, opened, isServerless, isDevelopment })
  const remote = withDetachedWake(createDeclaringRemote(opened, deployment))
  const drains = new WeakMap<PlatformLimits, Drains>()
  let ofProcess = isServerless ? undefined : resources
  const hasDatabase = options.db !== undefined || databaseOf(env, settings).url !== undefined
  const afterDeclaring = declaringFirst({
    ...{ store, clock: ports.clock, declared: setup.declared, deployment },
    mayDeclare: () => hasDatabase && setup.host().running?.() === undefined,
  })
  const routerOf = createJobRouters({ ...setup, store, db: resources.db, deployment, isServerless })
  const listener = platform.process && !isServerless ? new BriefListener(opened) : undefined
  return {
    ...{ ...opened, deployment, remote, hasDatabase, afterDeclaring, routerOf },
    telling,
    listener,
    identity: { address: options.db === undefined ? settings.databaseUrl : null, name: options.name },
    drainsWithin(limits = usualLimits) {
      if (!drains.has(limits)) {
        const made = createDrains(drainSetupOf(resources, env, { limits, deployment: deployment.get }))
        drains.set(
          limits,
          withDetachedWake(made, (work) => detachedInInvocation(setup.host, work)),
        )
      }
      return drains.get(limits)!
    },
    forProcess: () => (ofProcess ??= { ...resources, db: openDb(false) }),
    apiOf: onceFor(async (dispatcher: Dispatcher) => {
      const { createApi, addDoctorRoutes, documentRoute } = await setup.parts.loadHttp()
      warnOfMistakenSettings(env, ports.log)
      const sources = {
        env,
        find: setup.declared.sources.get,
        ready: () => syncForSource(resources, deployment),
      }
      const api = await createApi(resources, dispatcher, {
        basePath: setup.basePath,
        sources,
        jobs: (name) => servedJob(setup.declared, name, routerOf(name)),
        authorize: options.authorize,
        docRoutes: documentRoute(setup.parts.loadDocument),
      })
      addDoctorRoutes(api, opened, deployment, dispatcher)
      return api
    }),
    stopWorkers: (order) => stopping.abort(order),
    async close(order) {
      if (order !== undefined) stopping.abort(order)
      await (order?.until('save', remote.stop?.()) ?? remote.stop?.())
      await Promise.all([listener?.close(), store.close(), ofProcess?.db.close()])
    },
  }
}

/** Idle connections end in this time, even if the grace period is over. */
const leastCloseMs = 200

/** Statements and transactions that are under way have until the end of the grace period. */
function closingInTime(db: Db, stopping: AbortSignal, { log }: Ports): Db {
  const onCut = (connections: number): void =>
    log.warn(
      { connections },
      'Cut off database connections at the end of graceMs; their transactions roll back',
    )
  return {
    ...db,
    close() {
      const order = orderOf(stopping)
      const close: CloseWithin = db.close.bind(db)
      return close(order && { withinMs: Math.max(order.leftMs(), leastCloseMs), onCut })
    },
  }
}

/** Only a process's pool has to be closed. */
function chooseDb(
  { platform, parts, options }: ConnectionsSetup,
  { env, settings }: Pick<Opened, 'env' | 'settings'>,
  isForFunctions: boolean,
): Db {
  if (options.db !== undefined) return { ...options.db, environment: settings.environment, async close() {} }
  if (platform.process !== undefined && !isForFunctions) return platform.process.openDb(settings)
  return openForFunctions(databaseOf(env, settings), parts.openNeon, platform.openOther)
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

function webhookOptions(resources: Resources): WebhookOptions {
  const { settings } = resources
  return {
    encryptionKey: settings.encryptionKey ?? undefined,
    previousEncryptionKeys: settings.previousEncryptionKeys,
    targets: targetPolicyOf(settings),
    sender: openForEach(resources.openSender),
    formats: resources.formats,
  }
}

/** The database has to know the app's jobs before it stores their first event. */
async function syncForSource(resources: Resources, kept: KeptDeployment): Promise<void> {
  if (!kept.isSynced) await syncDeployment(resources, await kept.get(), { cause: 'write', budgetMs: 15_000 })
}
