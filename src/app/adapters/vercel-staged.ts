import { vercelInvocation } from '../../runtime/edge/vercel-invocation.ts'
import type { RoutedApp } from '../lifecycle/platform.ts'
import { askDomain, vercelStanding } from './vercel-standing.ts'

/** These don't ask again: a deployment that is replaced gets no cron. */
const takenForLive = new WeakSet<RoutedApp>()

/**
 * Whether the production domain serves another deployment, which is then woken instead (J5). Vercel's cron can call a
 * staged deployment before it is promoted, and uses a deployment's own address in any case. If the domain doesn't tell,
 * the caller counts as live.
 */
export async function leaveCronToLive(runtime: RoutedApp): Promise<boolean> {
  const standing = vercelStanding(process.env, vercelInvocation().headers)?.('request')
  if (standing !== 'unproven' || takenForLive.has(runtime)) return false
  if ((await askDomain(runtime.open(), runtime)) !== 'unproven') {
    takenForLive.add(runtime)
    return false
  }
  runtime.ports.log.warn(
    {},
    'The cron has called a deployment that is not promoted, so it leaves the work to the live one',
  )
  return true
}
