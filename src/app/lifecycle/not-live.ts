import { isLocalDatabase } from '../../postgres/db/address/is-local.ts'
import { placeOf } from '../../postgres/db/address/read-address.ts'
import { guestEnvironment } from '../../postgres/db/environment.ts'
import { databaseOf } from '../../runtime/edge/open-database.ts'
import { hasDeploymentId } from '../../work/jobs/deployment.ts'
import type { Environment, Settings } from '../../admin/settings/settings.ts'
import type { Host } from './platform.ts'

/** Whether a development server runs the app. `next dev`, `vite dev` and `nuxt dev` set NODE_ENV, but `tsx watch` doesn't. */
export function isInDevelopment({ env, isDevelopment = false }: Host): boolean {
  const script = String(env.npm_lifecycle_event)
  return (
    isDevelopment || env.NODE_ENV === 'development' || (!env.NODE_ENV && /^(?:start:)?dev\b/.test(script))
  )
}

/**
 * The environment of an app's process. One that can't be live doesn't count as production, even with production's variables,
 * unless its database is on the same computer (J5).
 */
export function environmentOf(host: Host, settings: Settings): string | null {
  const { env } = host
  const { environment } = settings
  const { url } = databaseOf(env, settings)
  if ((environment ?? 'production') !== 'production' || url === undefined) return environment
  if (isLocalDatabase(url, env.PGHOST as string | undefined)) return environment
  const isDeveloper = isInDevelopment(host) && !hasDeploymentId(env) && !isInContainer(url)
  const isPreview = isUnnamedPreview(env) || isRailwayPreview(env, url)
  return isDeveloper || isPreview || hasLeftVercel(host) ? guestEnvironment : environment
}

/** Docker Compose names its services with one word. */
function isInContainer(url: string): boolean {
  return /^(?:[\w-]+|host\.docker\.internal)$/.test(placeOf(url).host)
}

/** On Render and Heroku, which give a preview the variables of its original. */
function isUnnamedPreview(env: Environment): boolean {
  return env.IS_PULL_REQUEST === 'true' || Boolean(env.HEROKU_PR_NUMBER)
}

/** `pr-7`, `shop-pr-7` or `pr-de58cb-7`. Any other name may be production's. */
const ofPullRequest = /(?:^|-)pr-(?:[\da-f]+-)?\d+(?:-|$)/i

/** Railway copies the variables, too. Its private network only reaches the pull request's own database. */
function isRailwayPreview(env: Environment, url: string): boolean {
  const name = String(env.RAILWAY_ENVIRONMENT_NAME ?? 'production')
  if (name === 'production' || placeOf(url).host.endsWith('.railway.internal')) return false
  return ofPullRequest.test(name) || Boolean(env.RAILWAY_GIT_PR_NUMBER)
}

/** Vercel's variables outside its functions: in a build, or after `vercel env pull`. */
function hasLeftVercel({ env, waitUntil }: Host): boolean {
  return env.VERCEL === '1' && waitUntil === undefined && !env.VERCEL_REGION && !env.MILLRACE_DEPLOYMENT
}
