import { isIPv6, type LookupFunction } from 'node:net'
import type { buildConnector } from 'undici'
import { parseUrl } from '../../../base/errors/parse-url.ts'
import { createConnector } from '../connections/node-connector.ts'
import { lackOfDescriptors } from '../connections/node-descriptors.ts'
import { throughProxy } from '../connections/node-proxy.ts'
import {
  createDnsResolver,
  resolveBySystem,
  type ResolvedAddress,
  type ResolveName,
} from '../connections/node-resolve.ts'
import { isInNoProxy } from './no-proxy.ts'
import {
  addressOfHost,
  isAddressForOrigin,
  isListedOrigin,
  isPublicAddress,
  notForOrigins,
  type TargetPolicy,
} from './target-url.ts'

/** An error of the guard; `code` says which rule. It never reveals what a name resolved to. */
export interface TargetGuardError extends Error {
  code: 'TARGET_FORBIDDEN' | 'DNS_FAILED'
}

export interface TargetGuardOptions {
  policy: TargetPolicy
  /** Defaults to DNS, or to the system's resolver for listed origins, and where the policy allows insecure targets. */
  resolve?: ResolveName
}

type ConnectorOptions = TargetGuardOptions & { connectTimeoutMs: number; http2?: boolean }

/** Which addresses a connection may go to. */
interface AddressRule {
  allows(ip: string, policy: TargetPolicy): boolean
  /** What is wrong with a name that has another one. */
  refused: string
}

const onlyPublic: AddressRule = {
  allows: isPublicAddress,
  refused: 'resolves to an address that is not public',
}
const forOrigins: AddressRule = { allows: isAddressForOrigin, refused: `resolves to ${notForOrigins}` }

/**
 * A `lookup` for sockets that returns addresses only when every address of the name is
 * allowed. The socket connects to exactly these, so a name that changes its answer between
 * checks (DNS rebinding) gains nothing.
 */
export function createGuardedLookup(
  { policy, resolve }: TargetGuardOptions,
  rule: AddressRule = onlyPublic,
): LookupFunction {
  const resolveName = resolve ?? (policy.allowInsecure === true ? resolveBySystem : createDnsResolver())
  return (hostname, options, callback) => {
    resolveAllowed(hostname, resolveName, policy, rule).then(
      (addresses) => {
        const wanted = ofFamily(addresses, options.family)
        const [first] = wanted
        if (first === undefined) return callback(guardError('DNS_FAILED', `${hostname} has no address`), [])
        if (options.all === true) return callback(null, wanted)
        return callback(null, first.address, first.family)
      },
      (error: TargetGuardError) => callback(error, []),
    )
  }
}

/**
 * A connector for undici's Agent (`connect`) that refuses forbidden addresses: those a
 * name resolves to, and those written in the URL, for which a socket never calls `lookup`.
 */
export function createGuardedConnector(options: ConnectorOptions): buildConnector.connector {
  // only the system's resolver knows a cluster's search domains, and no customer chooses these names
  const { policy, resolve = resolveBySystem } = options
  const toOthers = connectorWith(onlyPublic, options)
  if (!policy.allowedCidrs?.length) return toOthers
  const rule = policy.allowInsecure === true ? onlyPublic : forOrigins
  const toListed = connectorWith(rule, { ...options, resolve })
  // only for listed origins: a broad NO_PROXY must not change the address that customers see
  const noProxy = policy.egressProxy && (process.env.no_proxy || process.env.NO_PROXY)
  const pastProxy = connectorWith(rule, { ...options, resolve, policy: { ...policy, egressProxy: null } })
  return (target, callback) => {
    const { protocol, hostname, port } = target
    const url = parseUrl(`${protocol}//${isIPv6(hostname) ? `[${hostname}]` : hostname}:${port}`)
    if (url === undefined || !isListedOrigin(url, policy)) return toOthers(target, callback)
    const connect = noProxy && isInNoProxy(url, noProxy) ? pastProxy : toListed
    connect(target, callback)
  }
}

function connectorWith(rule: AddressRule, options: ConnectorOptions): buildConnector.connector {
  const lookup = createGuardedLookup(options, rule)
  const { connectTimeoutMs: timeout, http2: allowH2 = false } = options
  const direct = createConnector({ lookup, timeout, allowH2 })
  const url = options.policy.egressProxy
  const connect = url ? throughProxy(direct, { url, lookup, timeoutMs: timeout }) : direct
  return (target, callback) => {
    const address = addressOfHost(target.hostname)
    if (address !== null && !rule.allows(address, options.policy)) {
      callback(guardError('TARGET_FORBIDDEN', `${target.hostname} is not a public address`), null)
      return
    }
    connect(target, callback)
  }
}

async function resolveAllowed(
  hostname: string,
  resolve: ResolveName,
  policy: TargetPolicy,
  rule: AddressRule,
): Promise<ResolvedAddress[]> {
  const addresses = await resolve(hostname).catch((error: unknown) => {
    // without a descriptor, resolvers report that the name or its server doesn't exist
    const cause = lackOfDescriptors() ?? error
    const code = (cause as { code?: unknown } | null)?.code
    throw guardError('DNS_FAILED', `${hostname} cannot be resolved (${String(code ?? 'no answer')})`, cause)
  })
  if (addresses.every(({ address }) => rule.allows(address, policy))) return addresses
  throw guardError('TARGET_FORBIDDEN', `${hostname} ${rule.refused}`)
}

function ofFamily(addresses: ResolvedAddress[], family: unknown): ResolvedAddress[] {
  const wanted = family === 4 || family === 'IPv4' ? 4 : family === 6 || family === 'IPv6' ? 6 : null
  return wanted === null ? addresses : addresses.filter((one) => one.family === wanted)
}

function guardError(code: TargetGuardError['code'], message: string, cause?: unknown): TargetGuardError {
  return Object.assign(new Error(message, cause === undefined ? undefined : { cause }), { code })
}
