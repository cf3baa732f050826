import type { App } from '../../../src/app/entries/node-app.ts'
import type { PortalLinkOptions } from '../../../src/app/streams/links.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { rootKey } from './apps.ts'

/** A client of the app's HTTP API, without a network. */
export function clientOf(app: App, key = rootKey): Client {
  return createClient({
    url: 'http://app.test/millrace',
    key,
    fetch: (input, init) => app.fetch(new Request(input, init)),
  })
}

/** The client that a portal with a new link has. */
export async function portalOf(app: App, tenant: string, options: PortalLinkOptions): Promise<Client> {
  return clientOf(app, (await app.portalLink(tenant, options)).url.split('#token=')[1])
}
