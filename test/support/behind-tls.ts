import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { onTestFinished } from 'vitest'
import type { Certificate } from '../webhooks/support/certificates.ts'

/** Returns an address at which a database only speaks TLS, for the rest of the test. */
export async function behindTls(databaseUrl: string, certificate: () => Certificate): Promise<URL> {
  const url = new URL(databaseUrl)
  const postgres = { host: url.hostname, port: Number(url.port) }
  // the client asks for TLS, and the server agrees with one byte
  const server = createServer((plain) =>
    plain.once('data', () => {
      plain.write('S')
      const secure = new TLSSocket(plain, { isServer: true, ...certificate() })
      pipeline(secure, connect(postgres), secure, () => {})
    }),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  url.host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  return url
}
