import type { neon, neonConfig, NeonQueryFunction } from '@neondatabase/serverless'
import { readDatabaseUrl } from './database-url.ts'
import { throughGateway, type GatewayAddress } from './gateway-address.ts'
import { routeHttp } from './neon-gateway.ts'

/** The query function of Neon's driver. */
export type NeonClient = NeonQueryFunction<boolean, boolean>

/** What a client takes from Neon's package. */
export interface NeonDriver {
  neon: typeof neon
  neonConfig: typeof neonConfig
}

/**
 * Returns a function that gives Neon's HTTP client. Call it for each query: it throws INVALID_SETTING if the URL is
 * missing or invalid, or if the password would go to the wrong host.
 */
export function lazyNeonClient(
  driver: NeonDriver,
  url: string | undefined,
  gateway: GatewayAddress | undefined,
): () => NeonClient {
  let made: { address: URL; client: NeonClient } | undefined
  return () => {
    if (made === undefined) {
      const address = new URL(throughGateway(readDatabaseUrl(url), gateway))
      if (!address.searchParams.has('application_name'))
        address.searchParams.append('application_name', 'millrace')
      // the password is in a header that `fetch` would take along to the target of a redirect
      made = { address, client: driver.neon(address.href, { fetchOptions: { redirect: 'manual' } }) }
    }
    routeHttp(driver.neonConfig, made.address, gateway)
    return made.client
  }
}
