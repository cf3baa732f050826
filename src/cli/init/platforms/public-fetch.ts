import { publicFetchFlag } from '../../../base/errors/send-refusal.ts'

/** The opposite of {@link publicFetchFlag}. With it, a Worker says that it is in front of an origin. */
export const privateOriginFlag: string = 'global_fetch_private_origin'

/** @param start such as `wrangler.toml gets` */
export function publicFetchText(start: string): string {
  return `${start} the compatibility flag ${publicFetchFlag}.
Without it, a request to your own domain passes Cloudflare's firewall, so the Worker sends no webhook, and the deploy fails.
The flag also changes your own fetch: if this Worker passes requests on to its origin, they would come back to it.
In that case, leave the flag out, and run a forwarder. If the app only has jobs, add ${privateOriginFlag} instead.`
}
