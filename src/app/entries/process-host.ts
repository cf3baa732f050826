import { netlifyHost } from '../adapters/netlify.ts'
import { nextServer } from '../adapters/next-server.ts'
import { vercelHost } from '../adapters/vercel.ts'
import type { Host, Site } from '../lifecycle/platform.ts'

const none = {}

/** Finds out where the caller runs. A route that only imports the app's file has no adapter to tell. */
export function processHost(site: Site): Host {
  const env = globalThis.process?.env ?? none
  const serverless = vercelHost(env, site) ?? netlifyHost(env, site)
  if (serverless !== undefined) return serverless
  const { copies } = nextServer()
  // Netlify's development server runs functions in the process that has loaded them
  return { env, running: () => copies.get(site.basePath)?.running(), isFixed: !('Netlify' in globalThis) }
}
