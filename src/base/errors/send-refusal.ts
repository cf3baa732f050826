/** Why a runtime may not send: it can't use the egress proxy, or it is a Worker without the flag for a public `fetch`. */
export type SendRefusal = 'proxy' | 'flag'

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
