import { neonConfig } from '@neondatabase/serverless'
import { parseUrl } from '../../../base/errors/parse-url.ts'
import { setEndpoint } from './neon-gateway.ts'
import { isNeonHost } from './neon-url.ts'

/**
 * With MILLRACE_NEON_GATEWAY, sends the app's own `neon()` and `Pool` for DATABASE_URL to the gateway too, so that the app
 * needs no code for development. Other databases keep their addresses and their TLS.
 *
 * It runs at import, so it leaves wrong settings for the first call to report.
 */
export function shareGateway(env: { DATABASE_URL?: unknown; MILLRACE_NEON_GATEWAY?: unknown }): void {
  const { DATABASE_URL: url, MILLRACE_NEON_GATEWAY: gateway } = env
  if (!gateway) return
  // like the driver, which reads it as an HTTP URL
  const database = parseUrl(String(url).replace(/^\w+:/, 'http:'))
  if (database === undefined || isNeonHost(database.hostname)) return
  const { hostname, port } = database
  setEndpoint(neonConfig, hostname, port, `http://${gateway}/sql`)

  const { wsProxy, webSocketConstructor } = neonConfig
  const address = `${gateway}/v2`
  neonConfig.wsProxy = (host, asked) => {
    if (host === hostname && Number(asked) === Number(port || 5432)) return address
    return typeof wsProxy === 'function' ? wsProxy(host, asked) : `${wsProxy}?address=${host}:${asked}`
  }
  // `useSecureWebSocket = false` would also send the passwords of other databases unencrypted
  neonConfig.webSocketConstructor = function (to: string) {
    const Socket = (webSocketConstructor ?? WebSocket) as typeof WebSocket
    return to.endsWith(`//${address}`) ? quietAfterClose(new Socket(`ws://${address}`)) : new Socket(to)
  } as never
  // an ordinary Postgres asks for the password with SCRAM, so it can't be sent in advance
  neonConfig.pipelineConnect = false
}

/**
 * If the server closes first, as after `pool.end()`, a local workerd reports "Network connection lost" once it has answered,
 * whatever the server does next. The driver would pass that on as an error of the pool.
 */
function quietAfterClose(socket: WebSocket): WebSocket {
  let isClosed = false
  socket.addEventListener('close', () => (isClosed = true))
  socket.addEventListener('error', (event) => isClosed && event.stopImmediatePropagation())
  return socket
}
