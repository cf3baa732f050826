import { publicFetchFlag, type SendRefusal } from '../../base/errors/send-refusal.ts'
import { runsOffCloudflare } from '../../base/ports/off-cloudflare.ts'
import type { TargetPolicy } from './targets/target-url.ts'

/** Why this runtime's `fetch` must not send to endpoints (W6). Undefined: it may. */
export function fetchRefusal(policy: TargetPolicy): SendRefusal | undefined {
  if (policy.egressProxy) return 'proxy'
  const { Cloudflare } = globalThis as { Cloudflare?: { compatibilityFlags?: Record<string, boolean> } }
  if (Cloudflare === undefined || Cloudflare.compatibilityFlags?.[publicFetchFlag] === true) return undefined
  // `wrangler dev` has no firewall to pass, but the same settings must not open a deployed Worker
  const allowsLocal = policy.allowInsecure === true || (policy.allowedCidrs?.length ?? 0) > 0
  return allowsLocal && runsOffCloudflare() ? undefined : 'flag'
}
