import type { Hono } from 'hono'
import { version } from '../../base/api/version.ts'
import { createApi } from '../host/api.ts'
import type { Dispatcher } from '../host/dispatcher.ts'
import type { Resources } from '../host/resources.ts'
import { receiverRoutes } from '../../server/http/handlers/receiver.ts'
import { docRoutes } from '../../server/http/openapi/doc-routes.ts'
import { mcpRoutes } from '../../server/mcp/mcp-routes.ts'
import { consoleSite } from './console/console-site.ts'
import { onlyFromHere } from './console/only-from-here.ts'

/** The options of {@link createApiApp}. */
export interface ApiSetup {
  /** The folder with the built console; null, the default: no console. */
  consoleFolder?: string | null
  /**
   * For development: accepts deliveries at /receiver, and without a key only accepts requests from pages on this
   * machine.
   */
  local?: boolean
}

/** The HTTP app of a process. */
export interface ProcessApp {
  app: Pick<Hono, 'fetch'>
  /** Ends streams and long polls. */
  close(): void
}

/** What a command serves: the HTTP API with its optional parts, and the console. */
export async function createApiApp(
  resources: Resources,
  dispatcher: Dispatcher,
  { consoleFolder = null, local = false }: ApiSetup = {},
): Promise<ProcessApp> {
  const { mcp, allowedOrigins, publicUrl } = resources.settings
  const shutdown = new AbortController()
  const app = await createApi(resources, dispatcher, {
    shutdown: shutdown.signal,
    docRoutes: docRoutes(version),
    mcpRoutes: mcpRoutes(mcp),
    ...(local && { receiverRoutes }),
  })
  const site =
    consoleFolder === null
      ? app
      : consoleSite(
          consoleFolder,
          app,
          local ? [...allowedOrigins, ...pagesOfThisMachine] : allowedOrigins,
          publicUrl,
        )
  return { app: local ? onlyFromHere(site, allowedOrigins) : site, close: () => shutdown.abort() }
}

/** Includes the app that is being developed, which can embed portals without a setting. */
const pagesOfThisMachine = ['http://localhost:*', 'http://127.0.0.1:*']
