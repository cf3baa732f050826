import type { PlatformLimits } from '../../runtime/edge/limits.ts'
import { timeLeftMs, vercelInvocation } from '../../runtime/edge/vercel-invocation.ts'
import type { Log } from '../../base/ports/ports.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import type { Host, Site } from '../lifecycle/platform.ts'
import { vercelInstance } from './vercel-queue.ts'
import { askDomain, vercelStanding } from './vercel-standing.ts'
import { withDefaults } from './with-defaults.ts'

/** Every plan allows 300 seconds. */
const usualBudgetMs = 290_000
/** To acknowledge a wake and respond. */
const reserveMs = 3_000
const limits: PlatformLimits = { waitUntilMs: usualBudgetMs, timeLeftMs: vercelBudgetMs }

/** `VERCEL` wouldn't tell: builds have it, and `vercel env pull` copies it. `dev1` is the region of `vercel dev`. */
export function isOnVercel({ VERCEL_REGION: region }: Environment): boolean {
  return Boolean(region) && region !== 'dev1'
}

/** How long this invocation may still work. */
export function vercelBudgetMs(): number {
  const leftMs = timeLeftMs(vercelInvocation(), systemClock.date())
  return Number.isNaN(leftMs) ? usualBudgetMs : Math.max(0, leftMs - reserveMs)
}

/** The function that the caller runs in; undefined: it isn't on Vercel. */
export function vercelHost(env: Environment, site: Site): Host | undefined {
  if (!isOnVercel(env)) return undefined
  const context = vercelInvocation()
  const domain = env.VERCEL_ENV === 'production' ? env.VERCEL_PROJECT_PRODUCTION_URL : env.VERCEL_URL
  return {
    env: withDefaults(site, env, {
      MILLRACE_PUBLIC_URL: domain && `https://${domain}${site.basePath}`,
      MILLRACE_QUEUE: vercelInstance().queue,
    }),
    waitUntil: (promise) => context.waitUntil?.(promise),
    limits,
    standing: vercelStanding(env, context.headers),
    askAddress: (app) => askDomain(app, site, context.headers?.host),
    insteadOfWorkers: adviseAdapter,
  }
}

function adviseAdapter(log: Log): void {
  if (vercelInstance().queue !== undefined) return
  log.warn(
    {},
    'On Vercel, app.start() starts no workers, so retries, sleeps and crons wait for the next write. To run them on time, add millrace/vercel: `npx millrace init` does that',
  )
}
