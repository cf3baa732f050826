import { WebSocket, type ClientOptions } from 'ws'
import type { Db } from '../port.ts'
import { addressTimeout } from '../../../base/ports/node-address-timeout.ts'
import { createNeonWsDb, type NeonWsOptions } from './neon-ws.ts'
import { ofCreateNodeNeonWsDb } from '../../../base/errors/known-options.ts'
import { assertArguments } from '../../../base/errors/unknown-options.ts'

/** `ws` passes its options on to the socket. */
class DistantWebSocket extends WebSocket {
  constructor(address: string) {
    super(address, addressTimeout() as ClientOptions)
  }
}

/**
 * Like {@link createNeonWsDb}, but with the WebSocket of `ws`. Node only has its own WebSocket since version 22,
 * and that one can't ping. Pings detect a half-open LISTEN session within 20 s.
 *
 * @throws INVALID_SETTING if the schema's name is invalid
 */
export function createNodeNeonWsDb(options: Omit<NeonWsOptions, 'webSocket'>): Db {
  assertArguments(ofCreateNodeNeonWsDb, [options])
  return createNeonWsDb({ ...options, webSocket: DistantWebSocket })
}
