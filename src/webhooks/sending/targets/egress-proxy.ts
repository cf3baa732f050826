import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { parseUrl, pastedUrl, percentDecoded } from '../../../base/errors/parse-url.ts'

/** An HTTP proxy that opens tunnels. */
export interface EgressProxy {
  /** Without the credentials, so it can be shown to operators. */
  origin: string
  /** `user:password`, decoded; null: none. */
  credentials: string | null
}

/** @throws INVALID_SETTING, which never quotes the text */
export function readEgressProxy(text: string, setting: string): EgressProxy {
  const url = parseUrl(pastedUrl(text))
  if (url !== undefined && /^https?:$/.test(url.protocol) && url.pathname + url.search + url.hash === '/') {
    const credentials = percentDecoded(`${url.username}:${url.password}`)
    if (credentials !== undefined)
      return { origin: url.origin, credentials: credentials === ':' ? null : credentials }
  }
  throw new MillraceError(
    'INVALID_SETTING',
    `${setting} must be an http or https address without a path, such as http://user:password@proxy.example.com:3128. Percent-encode special characters in the password`,
    { details: { setting } },
  )
}
