import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { connect, type AddressInfo, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import { onTestFinished } from 'vitest'
import type { Certificate } from './certificates.ts'

/** An HTTP proxy that records CONNECT requests. Whatever address they name, it connects to their port on 127.0.0.1. */
export interface TunnelProxy {
  port: number
  asked: { to: string; login: string | undefined }[]
  /** The statuses of the next answers; null: it says nothing. Then 200. */
  next: (number | null)[]
  /** How many clients are connected. */
  open(): number
}

/** It ends with the test. */
export async function startTunnelProxy(certificate?: Certificate): Promise<TunnelProxy> {
  const server = certificate === undefined ? createServer() : createTlsServer(certificate)
  const clients = new Set<Socket>()
  const asked: TunnelProxy['asked'] = []
  const next: TunnelProxy['next'] = []
  server.on('connect', ({ url: to = '', headers }: IncomingMessage, client: Socket) => {
    asked.push({ to, login: headers['proxy-authorization'] })
    clients.add(client)
    // a pipeline in both directions adds more than ten
    client.setMaxListeners(20)
    client.on('error', () => {}).on('close', () => clients.delete(client))
    const [status = 200] = next.splice(0, 1)
    if (status !== null) client.write(`HTTP/1.1 ${status} Words of the proxy\r\n\r\n`)
    if (status === 200) pipeline(client, connect(Number(to.split(':').at(-1)), '127.0.0.1'), client, () => {})
    else client.resume().on('end', () => client.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    for (const client of clients) client.destroy()
    server.close()
  })
  return { port: (server.address() as AddressInfo).port, asked, next, open: () => clients.size }
}
