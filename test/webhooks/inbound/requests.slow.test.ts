import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib'
import express, { type RequestHandler } from 'express'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { ProviderName, SourceSettings } from '../../../src/base/api/source.ts'
import { expressHandler } from '../../../src/app/adapters/node-express.ts'
import { nextHandlers } from '../../../src/app/adapters/next.ts'
import type { App } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { appWith, rootKey } from '../../app/support/apps.ts'
import { freshName } from '../../server/http/suite/target.ts'
import { createSender, form } from './support/senders.ts'
import { siteOf, useDatabase } from './support/site.ts'

const shared = useDatabase()
const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000]
const maxBytes = 4 * 1024 * 1024
const openApp = (): App => appWith({ MILLRACE_ROOT_KEY: rootKey }, { db: shared.db })

/** An app with one declared source. */
async function declare(provider: ProviderName, more?: Partial<SourceSettings>, name = freshName()) {
  const [app, sender] = [openApp(), await createSender(provider, name)]
  const source = app.source(name, { ...sender.input, ...more })
  const site = siteOf(app, rootKey)
  return {
    ...{ ...sender, app, name, source, site },
    post: async (request: RequestInit) => (await site.post(name, request)).status,
    events: async () => (await source.read()).events,
    /** As GitHub signs. */
    push: (body: Uint8Array, headers: object = {}, signed = body) => ({
      method: 'POST',
      body: body as BodyInit,
      headers: {
        'x-hub-signature-256': `sha256=${createHmac('sha256', sender.input.secret).update(signed).digest('hex')}`,
        'x-github-event': 'push',
        'x-github-delivery': crypto.randomUUID(),
        ...headers,
      },
    }),
  }
}

describe('a signed time', () => {
  it.each([
    ['linear', 7 * hourMs + minuteMs, 25 * hourMs],
    ['slack', 25 * hourMs, 49 * hourMs],
    ['paddle', 3 * dayMs + hourMs, 5 * dayMs],
    ['discord', 10 * minuteMs, 16 * minuteMs],
    ['stripe', minuteMs, 6 * minuteMs],
    ['svix', minuteMs, 6 * minuteMs],
  ] as const)(
    'I2: counts until the last retry of %s, which is stored once',
    async (provider, lateMs, tooLateMs) => {
      const { sample, post, events } = await declare(provider)
      const sentBefore = (ms: number) => sample({ now: new Date(Date.now() - ms) })
      const late = await sentBefore(lateMs)
      for (const request of [late, late]) expect(await post(request)).toBeLessThan(300)
      for (const ms of [tooLateMs, -hourMs]) expect(await post(await sentBefore(ms))).toBe(401)
      expect(await events()).toHaveLength(1)
    },
  )

  it('counts for as long as a source for hmac says, up to a week', async () => {
    const { hmac } = (await createSender('hmac', 'any')).input
    const { sample, post } = await declare('hmac', { hmac: { ...hmac!, toleranceSeconds: 7200 } })
    for (const [hours, status] of [
      [1, 200],
      [3, 401],
    ] as const)
      expect(await post(await sample({ now: new Date(Date.now() - hours * hourMs) }))).toBe(status)
    for (const wrong of [
      { ...hmac!, toleranceSeconds: 604_801 },
      { header: 'a', toleranceSeconds: 60 },
    ])
      await expect(declare('hmac', { hmac: wrong })).rejects.toThrow('hmac.toleranceSeconds')
  })

  it.each([null, 'acme'])(
    'I2: a request of Linear cannot be replayed with another id (tenant: %s)',
    async (tenant) => {
      const { sample, post, events } = await declare('linear', { tenant })
      const [first, second] = [await sample(), await sample()]
      const replay = (request: typeof first) =>
        post({ ...request, headers: { ...request.headers, 'linear-delivery': crypto.randomUUID() } })
      expect([await post(first), await replay(first)]).toEqual([200, 200])
      expect(await Promise.all([first, second, second, first].map(replay))).toEqual([200, 200, 200, 200])
      expect((await events()).map(({ data }) => data)).toEqual(
        [first, second].map(({ body }) => JSON.parse(body)),
      )
    },
  )
})

describe('a body', () => {
  it.each(['started', 'in drains'])('of 4 MiB reaches its job, %s', async (mode) => {
    const { app, name, source, push, post } = await declare('github')
    const sizes: number[] = []
    app.job(name, { on: source.on('push') }, ({ data }) => void sizes.push((data as string).length))
    if (mode === 'started') await app.start()
    const body = (bytes: number): Buffer => Buffer.from(`"${'x'.repeat(bytes - 2)}"`)
    expect([await post(push(body(maxBytes + 1))), await post(push(body(maxBytes)))]).toEqual([413, 200])
    await vi.waitFor(
      async () => {
        if (mode === 'in drains') await runtimeOf(app).drainAll(60_000)
        expect(sizes).toEqual([maxBytes - 2])
      },
      { timeout: 30_000 },
    )
  })

  const json = Buffer.from('{"name":"Zoë"}')
  const [gzip, deflate] = [gzipSync(json), deflateSync(json)]
  const encoded = (encoding: string) => ({ 'content-encoding': encoding })
  const typed = (type: string, charset: string) => ({
    'content-type': `application/${type}; charset=${charset}`,
  })
  it.each([
    ['with gzip, signed as it is sent', gzip, encoded('gzip')],
    ['with gzip, signed before', gzip, encoded('gzip'), json],
    ['with gzip, whose header a proxy has removed', gzip, {}],
    ['that a proxy has inflated', json, encoded('gzip')],
    ['that a proxy has inflated from Brotli', json, encoded('br')],
    ['with deflate', deflate, encoded('deflate'), json],
    ['with a byte order mark', Buffer.from(`\uFEFF${json}`), {}],
    ['in UTF-16 with a byte order mark', Buffer.from(`\uFEFF${json}`, 'utf16le').swap16(), {}],
    ['in UTF-16', Buffer.from(String(json), 'utf16le'), typed('json', 'UTF-16LE')],
    ['in Latin-1', Buffer.from(String(json), 'latin1'), typed('json', '"ISO-8859-1"')],
    ['in UTF-8 that is said to be Latin-1', json, typed('json', 'ISO-8859-1')],
    ['as a form in Latin-1', Buffer.from('name=Zo%EB'), typed('x-www-form-urlencoded', 'ISO-8859-1')],
  ] as [string, Buffer, object, Buffer?][])(
    'I1: is verified and stored %s',
    async (...[, body, headers, signed]) => {
      const { push, post, events } = await declare('github')
      expect(await post(push(body, headers, Buffer.from('other')))).toBe(401)
      expect(await post(push(body, headers, signed))).toBe(200)
      expect((await events()).map(({ data }) => data)).toEqual([{ name: 'Zoë' }])
    },
  )

  it.each([
    ['json', '{"price":"5\x80"}'],
    ['x-www-form-urlencoded', 'price=5%80'],
  ])('I1: keeps the euro sign of %s in windows-1252', async (type, text) => {
    const { push, post, events } = await declare('github')
    expect(await post(push(Buffer.from(text, 'latin1'), typed(type, 'windows-1252')))).toBe(200)
    expect((await events()).map(({ data }) => data)).toEqual([{ price: '5€' }])
  })

  const bomb = Buffer.concat(Array(1000).fill(gzipSync(Buffer.alloc(1024 * 1024))))
  const brotli = brotliCompressSync(json)
  it.each([
    [413, 'the inflated body is over the limit', bomb, encoded('gzip'), json],
    [413, 'the body as JSON is over the limit', Buffer.from(`a=${'\u0001'.repeat(800_000)}`), form],
    [415, 'not valid gzip', gzip.subarray(0, -6), encoded('gzip')],
    [
      400,
      'the charset that it names',
      Buffer.from('\xef\xbb\xbfa=\xeb', 'latin1'),
      typed('x-www-form-urlencoded', 'latin1'),
    ],
    [415, 'encoding is br', brotli, encoded('br')],
    [415, 'encoding is br', brotli, encoded('br'), json],
    [400, 'in UTF-8 or the charset that it names', Buffer.from([0x22, 0xeb, 0x22]), typed('json', 'none')],
  ] as [number, string, Buffer, object, Buffer?][])(
    'gets a %i with the true cause: %s',
    async (...[status, cause, ...sent]) => {
      const { name, site, push, post } = await declare('github')
      expect(await post(push(...sent))).toBe(status)
      expect((await site.client.sources.get(name)).rejections).toMatchObject([
        { detail: expect.stringContaining(cause) },
      ])
    },
  )

  const keeping = (keep: (bytes: Buffer) => unknown): RequestHandler =>
    express.json({ verify: (request, _response, bytes) => Object.assign(request, { rawBody: keep(bytes) }) })
  it.each([
    ['no parser', []],
    ['express.raw()', [express.raw({ type: '*/*' })]],
    ['express.text()', [express.text({ type: '*/*' })]],
    ['a parser that keeps the bytes', [keeping((bytes) => bytes)]],
    ['a parser that keeps the text', [keeping(String)]],
  ])('I1: is verified in Express behind %s', async (_name, parsers) => {
    const { app, name, push, events } = await declare('github')
    const port = await listen(app, parsers)
    const type = { 'content-type': 'application/json' }
    for (const request of [
      push(json, type),
      push(Buffer.from(`\uFEFF${json}`), type),
      push(gzip, { ...type, ...encoded('gzip') }, json),
    ])
      expect((await fetch(`http://127.0.0.1:${port}/millrace/in/${name}`, request)).status).toBe(200)
    expect((await events()).map(({ data }) => JSON.stringify(data))).toEqual(Array(3).fill(String(json)))
  })
})

async function listen(app: App, parsers: RequestHandler[] = []): Promise<number> {
  const server = express()
    .use('/', ...parsers, expressHandler(app))
    .listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return (server.address() as AddressInfo).port
}

/** Unlike `fetch`, it sends the path as it is, and a list as several headers. */
async function sendRaw(
  port: number,
  path: string,
  headers: Record<string, string | string[]>,
  body: string,
): Promise<number> {
  const sent = httpRequest({ host: '127.0.0.1', port, path, method: 'POST', headers }).end(body)
  const [answer] = (await once(sent, 'response')) as [IncomingMessage]
  return answer.resume().statusCode!
}

it.each(['stripe', 'github', 'shopify', 'slack', 'twilio', 'linear', 'discord', 'svix'] as const)(
  'I2: headers of %s that arrive twice count once',
  async (provider) => {
    const { app, name, sample, events } = await declare(provider)
    const [port, path] = [await listen(app), `/millrace/in/${name}`]
    const { headers, body } = await sample({ url: `http://127.0.0.1:${port}${path}`, type: 'thing.made' })
    const twice = Object.fromEntries(
      Object.entries(headers).map(([header, value]) => [header, [value, value]]),
    )
    if (provider === 'svix') twice['svix-signature']![1] = 'v1,b3RoZXI='
    for (const sent of [twice, headers]) expect(await sendRaw(port, path, sent, body)).toBeLessThan(300)
    expect(await events()).toMatchObject([{ type: 'thing.made' }])
  },
)

describe("Twilio's address", () => {
  it.each([
    "?name=O'Brien",
    '?a="b"&c=%7e',
    '?to=%2B49%20170&flag',
    '?at=a:b/c,d&e=f+g',
    '?a=%28b%29%2A',
    '?',
  ])('I1: is verified with the query %s, also if a framework writes that again', async (query) => {
    const { app, name, sample } = await declare('twilio')
    const [port, path] = [await listen(app), `/millrace/in/${name}`]
    const address = `http://127.0.0.1:${port}${path}`
    const request = await sample({ url: address + query })
    expect(await sendRaw(port, path + query, request.headers, request.body)).toBe(200)
    const statusAt = async (search: string): Promise<number> =>
      (await nextHandlers(app).POST(new Request(address + search, request))).status
    // no encoder writes an escape in lower case
    if (!query.includes('%7e')) expect(await statusAt(`?${new URLSearchParams(query)}`)).toBe(200)
    expect(await statusAt(`${query}&more=1`)).toBe(401)
  })

  it.each([
    ['https://shop.example', { 'x-forwarded-host': 'shop.example, inner' }],
    ['https://shop.example:8443', { 'x-forwarded-host': 'shop.example', 'x-forwarded-port': '8443' }],
    ['https://shop.example/api', { 'x-forwarded-host': 'shop.example', 'x-forwarded-prefix': '/api/' }],
    ['https://shop.example', { forwarded: 'for=192.0.2.1;host="shop.example";proto=https' }],
  ])('I1: is verified as %s behind a proxy that sends %j', async (start, forwarded) => {
    const { app, name, sample } = await declare('twilio')
    const statusFor = async (signedName: string): Promise<number> => {
      const { body, headers } = await sample({ url: `${start}/millrace/in/${signedName}` })
      const sent = { method: 'POST', body, headers: { ...headers, ...forwarded } }
      return (await app.fetch(new Request(`http://inner:3000/millrace/in/${name}`, sent))).status
    }
    expect([await statusFor(name), await statusFor('other')]).toEqual([200, 401])
  })
})

describe('types', () => {
  const page = (...entry: object[]): string => JSON.stringify({ object: 'page', entry })
  const message = { messaging: [{ sender: { id: '1' }, message: { text: 'Hi' } }] }
  const cases = {
    twilio: [
      ['SmsStatus=delivered&MessageStatus=delivered', 'message.delivered'],
      ['MessageStatus=delivered&EventType=DELIVERED', 'message.delivered'],
      ['EventType=onMessageAdded', 'onMessageAdded'],
      ['CallStatus=ringing', 'call.ringing'],
      ['CallSid=CA1&RecordingStatus=completed', 'recording.completed'],
      ['CallStatus=completed&TranscriptionStatus=failed', 'transcription.failed'],
      ['ConferenceSid=CF1&StatusCallbackEvent=participant-join', 'conference.participant-join'],
      ['RoomSid=RM1&StatusCallbackEvent=room-ended', 'video.room-ended'],
    ],
    meta: [
      [page(message), 'messages'],
      [page(message).replace('page', 'instagram'), 'messages'],
      [page({ messaging: [{ message: { is_echo: true } }] }), 'message_echoes'],
      [page({ messaging: [{ postback: {} }] }), 'messaging_postbacks'],
      [page({ standby: message.messaging }), 'standby'],
      [page({ changes: [{ field: 'feed' }] }), 'feed'],
      [page({ messaging: [{ read: {} }] }, message), 'messages'],
      [page({ messaging: [{ new_kind: {} }, null], changes: 1 }), 'page'],
    ],
  } as const

  it.each(['twilio', 'meta'] as const)('of %s are the same on every channel', async (provider) => {
    const { signed, post, events } = await declare(provider)
    for (const [body] of cases[provider]) expect(await post(await signed(body, form))).toBe(200)
    expect((await events()).map(({ type }) => type)).toEqual(cases[provider].map(([, type]) => type))
  })

  it.each([1, 2])("can't be chosen with the typeVersion %i, in code or over HTTP", async (typeVersion) => {
    const [app, input] = [openApp(), { provider: 'meta', secret: 'secret', typeVersion } as const]
    const refusal = /typeVersion is not an option: remove it. If it was 1, first /
    expect(() => app.source(freshName(), input)).toThrow(refusal)
    await expect(siteOf(app, rootKey).client.sources.put(freshName(), input)).rejects.toThrow(refusal)
  })
})
