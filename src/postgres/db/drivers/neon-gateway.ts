import type { neonConfig, NeonConfigGlobalAndClient } from '@neondatabase/serverless'
import { notNeon, type GatewayAddress } from './gateway-address.ts'
import { isNeonHost } from './neon-url.ts'

/** Makes one client connect its WebSocket to the gateway. */
export function useGatewayFor(config: NeonConfigGlobalAndClient, gateway: GatewayAddress): void {
  config.wsProxy = () => `${gateway.host}:${gateway.port}/v2`
  config.useSecureWebSocket = false
  // an ordinary Postgres asks for the password with SCRAM, or not at all, so it can't be sent in advance
  config.pipelineConnect = false
}

/**
 * Makes sure that HTTP queries, which contain the password, go to the right place. Left alone, Neon's driver
 * replaces the first part of any host with `api`, and outside Neon, that can be somebody else's server.
 *
 * @throws INVALID_SETTING if the address is that of an ordinary Postgres
 */
export function routeHttp(
  config: GlobalConfig,
  { hostname, port }: URL,
  gateway: GatewayAddress | undefined,
): void {
  if (gateway !== undefined) return useGatewayForHttp(config, gateway)
  const host = hostname.toLowerCase()
  const guessed = `https://${host.replace(/^[^.]+\./, 'api.')}/sql`
  // any other endpoint was chosen on purpose, such as a proxy of the app
  if (isNeonHost(host) || endpointOf(config.fetchEndpoint, host, port) !== guessed) return
  if (!host.startsWith('ep-')) throw notNeon()
  // Neon's proxy under another domain also answers at the database's own host
  setEndpoint(config, host, port, `https://${host}/sql`)
}

/** Sends HTTP queries for the gateway's address to the gateway. */
export function useGatewayForHttp(config: GlobalConfig, { host, port }: GatewayAddress): void {
  setEndpoint(config, host, String(port), `http://${host}:${port}/sql`)
}

type GlobalConfig = typeof neonConfig
type Endpoint = GlobalConfig['fetchEndpoint']

const endpoints = new Map<string, string>()
let extended: Endpoint | undefined

/** Neon's driver has a single setting for the whole process, so this extends it, and other hosts keep their endpoint. */
export function setEndpoint(config: GlobalConfig, host: string, port: string, endpoint: string): void {
  endpoints.set(keyOf(host, port), endpoint)
  const before = config.fetchEndpoint
  if (before === extended) return
  extended = (...asked) => endpoints.get(keyOf(asked[0], asked[1])) ?? endpointOf(before, ...asked)
  config.fetchEndpoint = extended
}

/** The driver reads addresses as HTTP URLs, which changes how some hosts and ports are written. */
function keyOf(host: string, port: string | number): string {
  return new URL(`http://${host}:${port}`).host
}

function endpointOf(setting: Endpoint, ...asked: Parameters<Exclude<Endpoint, string>>): string {
  return typeof setting === 'function' ? setting(...asked) : setting
}
