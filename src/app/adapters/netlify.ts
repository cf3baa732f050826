import type { PlatformLimits } from '../../runtime/edge/limits.ts'
import type { Standing } from '../../work/jobs/deployment.ts'
import type { Log } from '../../base/ports/ports.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import type { Host, Site } from '../lifecycle/platform.ts'
import { isCron, runCron } from './vercel-routes.ts'
import { withDefaults } from './with-defaults.ts'

interface NetlifyContext {
  waitUntil(promise: Promise<unknown>): void
  deploy: { context: string; id: string; published?: boolean }
  site: { url?: string }
}

/** A function may run for 60 seconds, including the time before its response. */
const budgetMs = 50_000
const limits: PlatformLimits = { waitUntilMs: budgetMs }

/** The function that the caller runs in; undefined: it isn't in one on Netlify. */
export function netlifyHost(env: Environment, site: Site): Host | undefined {
  const { Netlify: netlify } = globalThis as { Netlify?: { context?: NetlifyContext | null } }
  const context = netlify?.context
  // while a function loads, it has no context; a development server has the global, too
  if (!context) return netlify && env.AWS_LAMBDA_FUNCTION_NAME ? { env, insteadOfWorkers } : undefined
  const { deploy } = context
  // a preview has another address than its site
  const url = deploy.context === 'production' ? context.site.url : undefined
  return {
    env: withDefaults(site, env, {
      // so that a preview on a copy of production's database delivers nothing
      MILLRACE_ENVIRONMENT: deploy.context,
      MILLRACE_DEPLOYMENT: deploy.id,
      MILLRACE_PUBLIC_URL: url && `${url}${site.basePath}`,
    }),
    waitUntil: (promise) => context.waitUntil(promise),
    limits,
    standing: () => standingOf(deploy),
    insteadOfWorkers,
    routes(runtime, request) {
      // after the response, because the scheduled function that calls has only 30 seconds
      const drain = (): void => context.waitUntil(runtime.drainAll(budgetMs))
      return isCron(runtime, request.url) ? runCron(runtime, request, drain) : undefined
    },
  }
}

function insteadOfWorkers(log: Log): void {
  log.warn(
    {},
    'On Netlify, app.start() starts no workers. Retries, sleeps and crons need a scheduled function: `npx millrace init` adds it',
  )
}

/** A production deploy that isn't published, or no longer is, still answers at its own address (J5). */
function standingOf({ context, published }: NetlifyContext['deploy']): Standing | undefined {
  if (context !== 'production' || published === undefined) return undefined
  return published ? 'live' : 'unproven'
}
