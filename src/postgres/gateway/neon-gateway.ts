import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { ofCreateNeonGateway } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import type { Log } from '../../base/ports/ports.ts'
import { isForeignRequest } from './foreign-request.ts'
import { createPools } from './pools.ts'
import { answerSql } from './sql-endpoint.ts'
import { readTarget } from './target.ts'
import { openTunnel } from './tunnel.ts'

/** Options of {@link createNeonGateway}. */
export interface NeonGatewayOptions {
  /** The Postgres to connect to; only host and port are used. Required. */
  connectionString: string | undefined
  /** The address to listen on. Default `127.0.0.1`. */
  host?: string
  /** The port to listen on. Default: a free one. */
  port?: number
  log: Log
}

/** A running gateway. */
export interface NeonGateway {
  host: string
  port: number
  /** The number of open connections to Postgres: tunnels, and pooled ones for single queries. */
  connections(): number
  /** Closes every tunnel, cancels running queries, and stops. */
  close(): Promise<void>
}

/**
 * Lets `@neondatabase/serverless` connect to any local Postgres: single queries and batches with `POST /sql`,
 * sessions with a WebSocket at `/v2`. `millrace dev` has one at its own address.
 *
 * User, password and database come from the client's connection string, but never host and port: the gateway only
 * connects to its own target. In the client, set `neonConfig.fetchEndpoint = 'http://host:port/sql'`, `wsProxy =
 * 'host:port/v2'`, `useSecureWebSocket = false` and `pipelineConnect = false`.
 *
 * @throws INVALID_SETTING if the target is missing or requires TLS, or if the gateway can't listen on the address
 */
export async function createNeonGateway(options: NeonGatewayOptions): Promise<NeonGateway> {
  assertArguments(ofCreateNeonGateway, [options])
  const { host = '127.0.0.1', port = 0, log } = options
  const routes = createGatewayRoutes(options)
  // Node would close a connection after 5 idle seconds, and a query that workerd sends on it at that moment would fail.
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    if (isForeignRequest(request.headers)) return void response.writeHead(403, { connection: 'close' }).end()
    if (routes.answer(request, response)) return
    response
      .writeHead(404, { 'Content-Type': 'text/plain' })
      .end('This is a Neon gateway: POST /sql, or a WebSocket at /v2\n')
  })
  server.on('upgrade', routes.upgrade)
  await once(server.listen(port, host), 'listening').catch((cause: Error) => {
    const message = `The Neon gateway cannot listen on ${host}:${port}: ${cause.message}`
    throw new MillraceError('INVALID_SETTING', message, { cause })
  })
  const address = { host, port: (server.address() as AddressInfo).port }
  log.info(address, `The Neon gateway is running: set MILLRACE_NEON_GATEWAY=${host}:${address.port}`)
  return {
    ...address,
    connections: routes.connections,
    async close() {
      const closed = new Promise((resolve) => server.close(resolve))
      routes.hangUp()
      server.closeAllConnections()
      await routes.close()
      await closed
    },
  }
}

/** The routes of a gateway, to add to a server. That server has to reject requests from other websites. */
export interface GatewayRoutes {
  /** Answers a query. Returns false if the request is for something else. */
  answer(request: IncomingMessage, response: ServerResponse): boolean
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void
  connections(): number
  /** Ends the sessions. */
  hangUp(): void
  /** Closes the pooled connections once no query is running. */
  close(): Promise<void>
}

/** @throws INVALID_SETTING if the target is missing or requires TLS */
export function createGatewayRoutes({
  connectionString,
  log,
}: Pick<NeonGatewayOptions, 'connectionString' | 'log'>): GatewayRoutes {
  const target = readTarget(connectionString)
  const pools = createPools(target, log)
  const sockets = new WebSocketServer({ noServer: true })
  return {
    answer(request, response) {
      if (pathOf(request) !== '/sql' || request.method !== 'POST') return false
      void answerSql(request, response, { pools, log })
      return true
    },
    upgrade(request, socket, head) {
      const refusal = refuseUpgrade(request)
      if (refusal !== undefined) return refuse(socket, refusal)
      sockets.handleUpgrade(request, socket, head, (client) => openTunnel(client, target, log))
    },
    connections: () => sockets.clients.size + pools.size(),
    hangUp() {
      for (const client of sockets.clients) client.terminate()
    },
    close: pools.close,
  }
}

function pathOf(request: IncomingMessage): string {
  return (request.url ?? '/').split('?', 1)[0]!
}

function refuseUpgrade(request: IncomingMessage): string | undefined {
  if (pathOf(request) !== '/v2') return '404 Not Found'
  return isForeignRequest(request.headers) ? '403 Forbidden' : undefined
}

function refuse(socket: Duplex, status: string): void {
  socket.on('error', () => {})
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`)
}
