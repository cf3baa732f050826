// Whatever status curl finds in an odd response, the table expects the same of our senders. Where curl gives up, which depends
// on its version, they may still find one.
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createAuthority, hasOpenssl, type Certificate } from '../support/certificates.ts'
import { hasCurl, statusByCurl } from '../support/curl.ts'
import { oddHttp2Responses } from '../support/odd-http2-responses.ts'
import { oddResponses } from '../support/odd-responses.ts'
import { startRawHttp2 } from '../support/raw-http2.ts'
import { startRawReceiver } from '../support/raw-receiver.ts'

async function ask(server: { url: string; close(): Promise<void> }, hangs = false): Promise<number | null> {
  onTestFinished(() => server.close())
  return statusByCurl({ url: server.url, headers: {}, body: '{}', timeoutMs: hangs ? 2_000 : 20_000 })
}

const allowed = (name: string, status: number | null) => (name.includes('plain') ? [status] : [status, null])

describe.runIf(hasCurl && hasOpenssl)('curl agrees', () => {
  let certificate: Certificate
  beforeAll(() => {
    const authority = createAuthority()
    certificate = authority.issue('127.0.0.1')
    authority.remove()
  })

  it.each(oddResponses)('over HTTP/1.1, for %s', async (name, response) => {
    expect(allowed(name, response.status)).toContain(
      await ask(await startRawReceiver(() => response), response.hangs),
    )
  })

  it.each(oddHttp2Responses)('over HTTP/2, for %s', async (name, { respond, status, hangs }) => {
    expect(allowed(name, status)).toContain(await ask(await startRawHttp2(certificate, respond), hangs))
  })
})
