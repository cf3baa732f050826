import { netlifyHost } from '../adapters/netlify.ts'
import { nextServer } from '../adapters/next-server.ts'
import { vercelHost } from '../adapters/vercel.ts'
import type { Host, Site } from '../lifecycle/platform.ts'

const none = {}

/** Finds out where the caller runs. A route that only imports the app's file has no adapter to tell. */
export function processHost(site: Site): Host {
  const env = globalThis.process?.env ?? none
  return (
    vercelHost(env, site) ??
    netlifyHost(env, site) ?? { env, running: nextServer().copies.get(site.basePath)?.running() }
  )
}
