import { parseUrl } from '../../../base/errors/parse-url.ts'

/** Databases that were created as Vercel Postgres run on Neon, too. */
const neonDomain = /\.(neon\.tech|neon\.build|postgres\.vercel-storage\.com)\.?$/i
/** Databricks runs Neon's software, and names its poolers in the same way. */
const databricksDomain = /\.(databricks\.com|azuredatabricks\.net)\.?$/i
/** The host of Neon's pooler has `-pooler` after the endpoint's id. */
const pooledHost = /^(ep-[a-z0-9-]+)-pooler(\..+)$/

/** Whether a host belongs to Neon. */
export function isNeonHost(host: string): boolean {
  return neonDomain.test(host)
}

/**
 * Whether a host is the direct address of a Neon database, where each connection has a session of its own. Process ids don't
 * show that: like a pooler, Neon's proxy makes one up for every connection.
 */
export function isDirectNeonHost(host = ''): boolean {
  return isNeonHost(host) && /^ep-/i.test(host) && !pooledHost.test(host.toLowerCase())
}

/**
 * Returns the direct (unpooled) form of a Neon connection string, for LISTEN and session locks, which don't work
 * through Neon's pooler (PgBouncer in transaction mode). Any other URL is returned as it is.
 */
export function directNeonUrl(url: string): string {
  const hostname = parseUrl(url)?.hostname ?? ''
  return url.replace(hostname, directNeonHost(hostname))
}

/** Like {@link directNeonUrl}, but for a host. */
export function directNeonHost(host: string): string {
  // in any other domain, the shorter name could be somebody else's, who would get the password
  return isNeonHost(host) || databricksDomain.test(host) ? host.replace(pooledHost, '$1$2') : host
}
