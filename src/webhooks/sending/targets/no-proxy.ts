import ipaddr from 'ipaddr.js'
import { addressOfHost, parseAddress } from './target-url.ts'

/**
 * Whether a `NO_PROXY` list covers a URL. An entry is `*`, a name with its subdomains, an address, or a range for
 * addresses in the URL. Names and addresses can have a port. Other programs share the list, so nothing in it is an error.
 */
export function isInNoProxy(url: URL, list: string): boolean {
  const port = url.port || (url.protocol === 'https:' ? '443' : '80')
  const address = parseAddress(addressOfHost(url.hostname) ?? '')
  return (list.toLowerCase().match(/[^\s,]+/g) ?? []).some((entry) => {
    const [, host = entry, wantedPort = port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(entry) ?? []
    if (wantedPort !== port) return false
    if (host === '*') return true
    if (address === null) return `.${url.hostname}`.endsWith(`.${host.replace(/^\*?\./, '')}`)
    if (!ipaddr.isValidCIDR(host))
      return String(parseAddress(host.replace(/^\[|\]$/g, ''))) === String(address)
    const range = ipaddr.parseCIDR(host)
    return range[0].kind() === address.kind() && address.match(range)
  })
}
