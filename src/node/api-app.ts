import type { Hono } from 'hono'
import type { Db } from '../db/port.ts'
import { createApp } from '../http/app.ts'
import type { AppOptions } from '../http/context.ts'
import { docRoutes } from '../http/openapi/doc-routes.ts'
import { receiverRoutes } from '../http/handlers/receiver.ts'
import { workRoutes } from '../http/work-routes.ts'
import { mcpRoutes } from '../mcp/mcp-routes.ts'
import type { Ports } from '../ports/ports.ts'
import type { Settings } from '../settings/settings.ts'
import { targetPolicyOf } from '../webhooks/sending/allowed-targets.ts'
import { createDelivery } from '../webhooks/engine/attempt.ts'
import type { Sealer } from '../webhooks/sealing/seal.ts'
import { openNodeSender } from '../webhooks/sending/node-http2.ts'
import { createNodeSigner } from '../webhooks/signing/node-sign.ts'
import { notify } from '../wakes/notify.ts'
import { consoleSite } from './console/console-site.ts'
import { onlyFromHere } from './console/only-from-here.ts'
import { packageVersion } from './package-version.ts'
import { readiness } from './readiness.ts'
import { ringAfterChange } from './ring-after-change.ts'
import type { RunningDelivery } from './start-delivery.ts'

/** The options of {@link createApiApp}. */
export interface ApiSetup {
  db: Db
  settings: Settings
  ports: Ports
  sealer: Sealer | null
  /** The notifier of the process, and the other parts of its delivery, if it delivers. */
  running: Pick<RunningDelivery, 'notifier'> & Partial<RunningDelivery>
  /** The folder with the built console; null, the default: no console. */
  consoleFolder?: string | null
  /**
   * For development: accepts deliveries at /receiver, and without a key only accepts requests from pages on this
   * machine.
   */
  local?: boolean
  /** Additional options of the app, which it shares with those of other databases. */
  more?: Pick<AppOptions, 'gate' | 'home' | 'databases'>
  /** Wraps the API behind the console. */
  front?: (api: Pick<Hono, 'fetch'>) => Pick<Hono, 'fetch'>
}

/** The HTTP app of a process. */
export interface ProcessApp {
  app: Pick<Hono, 'fetch'>
  /** Ends streams and long polls. */
  close(): void
}

/** The complete HTTP API, together with what else runs in the process. */
export function createApiApp(setup: ApiSetup): ProcessApp {
  const { db, settings, ports, sealer, running, consoleFolder = null, local = false, front } = setup
  const { notifier, metrics, delivery } = running
  const shutdown = new AbortController()
  const targetPolicy = targetPolicyOf(settings)
  // a process that doesn't deliver also sends test events and verifies the endpoints of agents
  const sender = delivery === undefined ? openNodeSender({ policy: targetPolicy }) : null
  const app = createApp({
    db,
    rootKey: settings.rootKey ?? '',
    ports,
    sealer,
    targetPolicy,
    allowedOrigins: settings.allowedOrigins,
    publicUrl: settings.publicUrl,
    shutdown: shutdown.signal,
    workRoutes,
    docRoutes: docRoutes(packageVersion()),
    mcpRoutes: mcpRoutes(settings.mcp),
    ...(local && { receiverRoutes }),
    onNewWork: ringAfterChange({ db, ports, doorbell: settings.doorbell, notifier: delivery && notifier }),
    attach: notifier.attach,
    channels: {
      notify: (channel, payload) => notify(db, channel, payload),
      listen: (channel, options) => notifier.listen(channel, options),
    },
    ready: () => readiness(db, notifier),
    onWebhookChange: ({ id }) => notifier.ring(`w${id as `wh_${string}`}`),
    metrics: metrics && (() => metrics.text()),
    delivery: sender ? createDelivery({ sender, createSigner: createNodeSigner, sealer, ports }) : delivery,
    ...setup.more,
  })
  const api = front?.(app) ?? app
  const site =
    consoleFolder === null
      ? api
      : consoleSite(
          consoleFolder,
          { fetch: api.fetch, routes: app.routes },
          local ? [...settings.allowedOrigins, ...pagesOfThisMachine] : settings.allowedOrigins,
        )
  return {
    app: local ? onlyFromHere(site, settings.allowedOrigins) : site,
    close() {
      shutdown.abort()
      void sender?.close()
    },
  }
}

/** Includes the app that is being developed, which can embed portals without a setting. */
const pagesOfThisMachine = ['http://localhost:*', 'http://127.0.0.1:*']
