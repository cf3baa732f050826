import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { request, type IncomingMessage } from 'node:http'
import { gzipSync } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { startSite } from '../../runtime/workerd/support/site.ts'
import { startApiServer } from '../../support/api-server.ts'
import { siteOf } from './support/site.ts'

it('I3: a server answers 413 while a large body is still on its way', async () => {
  const server = await startApiServer()
  onTestFinished(() => server.close())
  await createClient({ url: server.url, key: server.rootKey }).sources.put('code', {
    provider: 'github',
    secret: 's',
  })
  for (const [bytes, headers] of [
    [1, { 'content-length': 25_000_000 }],
    [4_194_305, {}],
  ] as const) {
    const upload = request(`${server.url}/in/code`, { method: 'POST', headers }).on('error', () => {})
    upload.write(Buffer.alloc(bytes))
    const [answer] = (await once(upload, 'response')) as [IncomingMessage]
    upload.destroy()
    expect(answer.statusCode).toBe(413)
  }
})

it('I1, I3: workerd verifies large, compressed and Latin-1 bodies, and stops inflating at the limit', async () => {
  const worker = await startSite({
    entry: 'workers/edge.ts',
    options: { queueProducers: { MILLRACE_QUEUE: 'wakes' } },
  })
  onTestFinished(() => worker.close())
  const overHttp = (sent: Request): Promise<Response> =>
    worker.workerd.fetch(new Request(sent.url.replace('https:', 'http:'), sent))
  const { post, client } = siteOf({ fetch: overHttp }, worker.rootKey)
  await client.sources.put('code', { provider: 'github', secret: 's' })
  async function push(body: Buffer, headers: object, signed = body): Promise<number> {
    const signature = `sha256=${createHmac('sha256', 's').update(signed).digest('hex')}`
    const answer = await post('code', {
      method: 'POST',
      body: body as BodyInit,
      headers: { 'x-hub-signature-256': signature, 'x-github-delivery': crypto.randomUUID(), ...headers },
    })
    return answer.status
  }
  const [json, gzip] = [Buffer.from('"Zoë"'), { 'content-encoding': 'gzip' }]
  expect([
    await push(gzipSync(json), gzip),
    await push(gzipSync(json), gzip, json),
    await push(Buffer.from(String(json), 'latin1'), {
      'content-type': 'application/json; charset=iso-8859-1',
    }),
    await push(Buffer.from('\ufeffa=\ud800b', 'utf16le'), {
      'content-type': 'application/x-www-form-urlencoded',
    }),
    await push(gzipSync(json).subarray(0, -6), gzip),
    await push(gzipSync(Buffer.alloc(20_000_000)), gzip, json),
    await push(Buffer.from(`"${'x'.repeat(4_194_302)}"`), {}),
  ]).toEqual([200, 200, 200, 400, 415, 413, 200])
  const { events } = await client.stream('code').read({ limit: 3 })
  expect(events.map(({ data }) => data)).toEqual(['Zoë', 'Zoë', 'Zoë'])
})
