import { runsOffCloudflare } from '../../base/ports/off-cloudflare.ts'
import type { SendRefusal } from './sender.ts'
import type { TargetPolicy } from './targets/target-url.ts'

/** Without it, Cloudflare sends a Worker's requests for its own zone straight to the origin server, past the firewall. */
export const publicFetchFlag = 'global_fetch_strictly_public' as const

/** The cause and the remedies, for the log, `doctor`, the overview and a deploy. */
export const refusalAdvice: Record<SendRefusal, string> = {
  proxy:
    "Cloudflare Workers and Deno can't use MILLRACE_EGRESS_PROXY, so they leave webhooks and push queues to a forwarder. Run `millrace forward` with that setting, and set the app's MILLRACE_DOORBELL_URL. Or remove the setting, to send without the proxy.",
  flag: `A Worker without the compatibility flag ${publicFetchFlag} could reach your origin server past the firewall, so it leaves webhooks and push queues to a forwarder. Add the flag. Or, if the Worker passes requests on to its origin, run \`millrace forward\`, and set the Worker's MILLRACE_DOORBELL_URL.`,
}

/** For webhooks whose format is in the app's code. */
export const ownFormatAdvice: string =
  "A forwarder can't deliver in your app's formats: instead, start the app on Node, with `app.start()`."

/** Why this runtime's `fetch` must not send to endpoints (W6). Undefined: it may. */
export function fetchRefusal(policy: TargetPolicy): SendRefusal | undefined {
  if (policy.egressProxy) return 'proxy'
  const { Cloudflare } = globalThis as { Cloudflare?: { compatibilityFlags?: Record<string, boolean> } }
  if (Cloudflare === undefined || Cloudflare.compatibilityFlags?.[publicFetchFlag] === true) return undefined
  // `wrangler dev` has no firewall to pass, but the same settings must not open a deployed Worker
  const allowsLocal = policy.allowInsecure === true || (policy.allowedCidrs?.length ?? 0) > 0
  return allowsLocal && runsOffCloudflare() ? undefined : 'flag'
}
