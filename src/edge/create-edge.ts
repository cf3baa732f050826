import type { ExecutionContext, Hono } from 'hono'
import { createNeonFetchDb } from '../db/drivers/neon-fetch.ts'
import type { CronReport, DrainReport } from '../drains/report.ts'
import { createApp } from '../http/app.ts'
import type { AppOptions, NewWork } from '../http/context.ts'
import { workRoutes } from '../http/work-routes.ts'
import { completePorts, type GivenPorts } from '../ports/given-ports.ts'
import type { Ports } from '../ports/ports.ts'
import type { Deliver } from '../db/after-commit.ts'
import type { Written } from '../ports/written.ts'
import { readSettings, required, type Environment } from '../settings/settings.ts'
import { warnOfUnknownSettings } from '../settings/unknown-settings.ts'
import { targetPolicyOf } from '../webhooks/sending/allowed-targets.ts'
import { createDelivery } from '../webhooks/engine/attempt.ts'
import { createFetchSender } from '../webhooks/sending/fetch-sender.ts'
import type { Sender } from '../webhooks/sending/sender.ts'
import { createSigner } from '../webhooks/signing/sign.ts'
import { deliverWritten } from './after-write.ts'
import { deliverWithin } from './deliver-within.ts'
import { limitsOf } from './limits.ts'
// not loaded lazily: bundlers would wrap every module that it shares with this one, which adds 8 KB to a Worker
import { overDatabases, type SharedOptions } from './over-databases.ts'
import { createOwnDoorbell, isOwnRing, ownRinger, type OwnDoorbell } from './own-doorbell.ts'
import { makeParts, onceFor, openEnvironment, type EdgeOptions, type Parts } from './parts.ts'
import { runDrain, type WakeParts } from './run-drain.ts'
import { runWakes } from './run-wakes.ts'
import { syncDeployment } from './sync-deployment.ts'
import { readWakes, wakeQueueOf } from './wake-queue.ts'

export type { EdgeOptions }

/** Keeps a function running after its response, like Cloudflare's ExecutionContext. */
export interface Invocation {
  waitUntil(promise: Promise<unknown>): void
}

/** Millrace for serverless platforms. It handles requests, and delivers in short runs. */
export interface Edge {
  /**
   * Handles a request. After new work, it rings the doorbell at MILLRACE_DOORBELL_URL. If there is none, or it
   * doesn't respond, it sends a wake to the queue in MILLRACE_QUEUE, or delivers itself if there is no queue.
   */
  fetch(request: Request, env: Environment, invocation: Invocation): Promise<Response>
  /**
   * For `createMillrace({ db, deliver })`: delivers what the library publishes and sends, as `fetch` does after a
   * request.
   *
   * @param waitUntil keeps the function running until a promise has settled: `waitUntil` from `@vercel/functions`
   *   or `cloudflare:workers`, or your platform's equivalent
   */
  deliver(env: Environment, waitUntil: Invocation['waitUntil']): Deliver
  /**
   * One bounded run of everything that is due, for a cron trigger: expired leases, schedules, webhooks and their
   * retries, retention. If nothing is due, it sends one statement.
   *
   * @param budgetMs it returns within this time, so pass what the platform allows. An attempt only starts if it can
   *   have its whole timeout; a timeout that is longer than the budget is capped
   */
  drainAll(env: Environment, budgetMs: number): Promise<CronReport>
  /**
   * Handles messages from the queue in one bounded run. It sends more messages for what it can't take, so that
   * a backlog spreads over invocations, and it sets a timer for whatever is due later.
   *
   * @param budgetMs as in `drainAll`
   */
  drainWakes(env: Environment, bodies: readonly unknown[], budgetMs: number): Promise<DrainReport>
}

/** The app of an environment, with what it needs to deliver. */
interface Site extends WakeParts {
  app: Hono
  doorbell: OwnDoorbell
}

/** Creates Millrace for serverless platforms, with a database over HTTP. */
export function createEdge(given: GivenPorts, options: EdgeOptions = {}): Edge {
  const ports = completePorts(given)
  const {
    basePath = '',
    openDb = createNeonFetchDb,
    openSender = ({ policy }) => createFetchSender({ fetch: ports.fetch, policy }),
    deployment,
    mcpRoutes,
    portal,
    ownDb,
  } = options

  const openedOf = onceFor(async (env) =>
    ownDb === undefined ? openEnvironment(env, openDb) : { settings: readSettings(env), db: ownDb() },
  )
  /** For environments that represent one of several databases. */
  const sharedOf = new WeakMap<Environment, { name: string; options: SharedOptions }>()
  const partsOf = onceFor(async (env): Promise<WakeParts> => {
    const parts = await makeParts(await openedOf(env), openSender)
    return {
      ...{ parts, ports, queue: wakeQueueOf(env), limits: limitsOf(env, parts.settings, options.limits) },
      deployment: deployment && (() => deployment(env)),
      ringItself: ownRinger(parts.settings, ports, sharedOf.get(env)?.name),
    }
  })
  async function deliver(env: Environment, written: Written, isRing = false): Promise<void> {
    try {
      await deliverWritten(await partsOf(env), written, isRing)
    } catch (error) {
      ports.log.error({ err: error }, 'Delivery after a write failed')
    }
  }

  const siteOf = onceFor(async (env): Promise<Site> => {
    warnOfUnknownSettings(env, ports.log)
    const wakeParts = await partsOf(env)
    const onNewWork = ({ streamIds, context }: NewWork): void =>
      context.executionCtx.waitUntil(deliver(env, { streamIds }))
    const { parts } = wakeParts
    const more = {
      onNewWork,
      basePath,
      mcpRoutes: mcpRoutes?.(parts.settings.mcp),
      sources: options.findSource && {
        env,
        find: options.findSource,
        ready: () => syncForRequest(wakeParts),
      },
      ...sharedOf.get(env)?.options,
      ...options.api,
    }
    const doorbell = createOwnDoorbell(required(parts.settings.rootKey, 'MILLRACE_ROOT_KEY'), ports.clock)
    return { ...wakeParts, doorbell, app: makeApp(parts, ports, more) }
  })

  const edge: Edge = {
    async fetch(request, env, invocation) {
      const { app, doorbell } = await siteOf(env)
      if (isOwnRing(request, basePath))
        return doorbell(request, () => invocation.waitUntil(deliver(env, { streamIds: 'all' }, true)))
      return app.fetch(request, env, invocation as ExecutionContext)
    },
    deliver: (env, waitUntil) => deliverWithin(waitUntil, (written) => deliver(env, written)),
    drainAll: async (env, budgetMs) =>
      runDrain(await partsOf(env), { cause: 'cron', streams: 'all', budgetMs }),
    drainWakes: async (env, bodies, budgetMs) => runWakes(await partsOf(env), readWakes(bodies), budgetMs),
  }
  let several: Edge | undefined
  function edgeFor({ MILLRACE_DATABASES: databases }: Environment): Edge {
    if (typeof databases !== 'string' || databases === '') return edge
    const dbOf = async (env: Environment) => (await openedOf(env)).db
    return (several ??= overDatabases({
      one: edge,
      ports,
      dbOf,
      partsOf,
      options,
      share: (env, name, shared) => void sharedOf.set(env, { name, options: shared }),
    }))
  }
  return {
    fetch: async (request, env, invocation) =>
      portal?.(request, env, basePath) ?? edgeFor(env).fetch(request, env, invocation),
    deliver: edge.deliver,
    drainAll: async (env, budgetMs) => edgeFor(env).drainAll(env, budgetMs),
    drainWakes: async (env, bodies, budgetMs) => edgeFor(env).drainWakes(env, bodies, budgetMs),
  }
}

async function syncForRequest(wakeParts: WakeParts): Promise<void> {
  const deployment = await wakeParts.deployment?.()
  if (deployment?.isSynced === false)
    await syncDeployment(wakeParts, deployment, { cause: 'write', budgetMs: 15_000 })
}

function makeApp(
  { settings, db, sealer, openSender }: Parts,
  ports: Ports,
  more: Pick<AppOptions, 'onNewWork' | 'basePath' | 'mcpRoutes' | keyof SharedOptions>,
): Hono {
  return createApp({
    db,
    rootKey: required(settings.rootKey, 'MILLRACE_ROOT_KEY'),
    ports,
    targetPolicy: targetPolicyOf(settings),
    allowedOrigins: settings.allowedOrigins,
    publicUrl: settings.publicUrl,
    sealer,
    delivery: createDelivery({ sender: openForEach(openSender), createSigner, sealer, ports }),
    workRoutes,
    ...more,
  })
}

/** For test events: an open connection wouldn't survive until the next request. */
export function openForEach(openSender: () => Sender): Sender {
  return {
    async send(request) {
      const sender = openSender()
      try {
        return await sender.send(request)
      } finally {
        await sender.close()
      }
    },
    async close() {},
  }
}
