import ipaddr from 'ipaddr.js'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { isMetadataHost, notForOrigins, parseAddress, parseOrigin, type TargetPolicy } from './target-url.ts'

const setting = 'MILLRACE_ALLOWED_TARGETS'

/**
 * Parses the private ranges and origins that webhooks may use, such as `10.0.0.0/8,http://receiver:5001`. It is strict, because a typo
 * could open a network or lock out a customer.
 *
 * @throws INVALID_SETTING with the entry and what is wrong with it
 */
export function parseAllowedTargets(text: string): string[] {
  return text.split(',').map((given) => {
    const entry = given.trim()
    const problem = entry.includes('://') ? originProblem(entry) : rangeProblem(entry)
    if (problem === null) return entry
    // the whole URL of an endpoint may have a secret before its host, or after it
    const shown = entry
      .replace(/\/\/(.*@)?/s, (_, user?: string) => (user ? '//…@' : '//'))
      .replace(/(\/\/[^/?#]*[/?#]).+/s, '$1…')
    const message = `${setting} holds ${JSON.stringify(shown)}, which ${problem}`
    throw new MillraceError('INVALID_SETTING', message, { details: { setting } })
  })
}

/** Which targets the settings allow, and how to reach them. */
export function targetPolicyOf(settings: {
  allowInsecureTargets: boolean
  allowedTargets: readonly string[]
  egressProxy?: string | null
}): TargetPolicy {
  const { allowInsecureTargets: allowInsecure, allowedTargets: allowedCidrs, egressProxy } = settings
  return { allowInsecure, allowedCidrs, ...(egressProxy && { egressProxy }) }
}

function originProblem(entry: string): string | null {
  const origin = parseOrigin(entry)
  if (origin === null)
    return 'is not an origin such as http://receiver:5001: write only http or https, one host and its port'
  return isMetadataHost(origin) ? `is ${notForOrigins}` : null
}

function rangeProblem(range: string): string | null {
  const [address = '', bits, ...more] = range.split('/')
  const base = parseAddress(address)
  if (base === null || more.length > 0)
    return 'is not a range such as 10.0.0.0/8 or fd00::/8, or an origin such as http://receiver:5001'
  const most = base.kind() === 'ipv4' ? 32 : 128
  if (bits === undefined) return `lacks its length: write ${address}/${most} for one address`
  if (!/^(0|[1-9]\d{0,2})$/.test(bits) || Number(bits) > most) return `must end in a length from 0 to ${most}`
  const first = networkOf(`${address}/${bits}`, base.kind())
  if (first.toString() !== base.toString())
    return `has bits beyond its length: did you mean ${first.toString()}/${bits}?`
  return null
}

function networkOf(range: string, kind: 'ipv4' | 'ipv6'): ipaddr.IPv4 | ipaddr.IPv6 {
  return kind === 'ipv4'
    ? ipaddr.IPv4.networkAddressFromCIDR(range)
    : ipaddr.IPv6.networkAddressFromCIDR(range)
}
