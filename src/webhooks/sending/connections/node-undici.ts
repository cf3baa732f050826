// The parts of undici that Millrace uses. Its entry point would install its agent for every `fetch` of the process, and Bun
// replaces that entry with a module that can't connect. These files are private, so package.json only allows one minor version.
import type * as undici from 'undici'
// @ts-expect-error only the entry point has types
import connect from 'undici/lib/api/api-connect.js'
// @ts-expect-error as above
import build from 'undici/lib/core/connect.js'
// @ts-expect-error as above
import BareClient from 'undici/lib/dispatcher/client.js'

/** Without the methods that the entry point adds. */
export type Client = Pick<undici.Client, 'dispatch' | 'destroy' | 'on'>
export const Client: new (origin: string, options: undici.Client.Options) => Client = BareClient

export const buildConnector: typeof undici.buildConnector = build

/** Sends a CONNECT request. */
export function openTunnel(
  client: Client,
  options: { path: string; headers: Record<string, string> },
): Promise<undici.Dispatcher.ConnectData> {
  return connect.call(client, options)
}
