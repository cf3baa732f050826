import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { LambdaEvent } from 'hono/aws-lambda'
import { createQueueHandler } from '../../../src/webhooks/signing/queue-handler.ts'
import { generateSecret } from '../../../src/webhooks/signing/secrets.ts'
import { createSigner } from '../../../src/webhooks/signing/sign.ts'

let secret: string
const log = vi.spyOn(console, 'log').mockImplementation(() => {})
beforeAll(async () => {
  ;({ secret } = await generateSecret('v1'))
  vi.stubEnv('EMAILS_SECRET', secret)
})
afterAll(() => {
  vi.unstubAllEnvs()
  log.mockRestore()
})

/** A message as Millrace sends it. */
function messageTo(url: string, to: string): Promise<Request> {
  return signed(url, JSON.stringify({ id: 1, queue: 'emails', attempt: 1, sentAt: new Date(), data: { to } }))
}

async function signed(url: string, body: string): Promise<Request> {
  const timestamp = Math.floor(Date.now() / 1000)
  const signer = await createSigner([secret])
  const headers = {
    'webhook-id': 'msg_1',
    'webhook-timestamp': String(timestamp),
    'webhook-signature': await signer.sign('msg_1', timestamp, body),
  }
  return new Request(url, { method: 'POST', headers, body })
}

describe('the handler of a queue as an example', () => {
  it('says how to get a secret if there is none', async () => {
    for (const none of [undefined as never, '', []]) {
      const answer = await createQueueHandler(none, () => {})(
        await messageTo('https://app.example/', 'a@b.c'),
      )
      expect(answer.status).toBe(500)
      const { error } = (await answer.json()) as { error: string }
      expect(error).toMatch(/set the environment variable .*npx millrace queues configure/)
    }
  })

  it('asks for a retry if the function returns an error', async () => {
    const handle = createQueueHandler(secret, () => new Error('declined'))
    expect(await (await handle(await messageTo('https://app.example/', 'a@b.c'))).json()).toEqual({
      outcome: 'retry',
      error: expect.stringContaining('throw it instead'),
    })
  })

  it('S9: gives the function a long id as a string', async () => {
    const handler = vi.fn<(message: object) => void>()
    await createQueueHandler(
      secret,
      handler,
    )(await signed('https://app.example/', '{"data":9007199254740993}'))
    expect(handler.mock.calls[0][0]).toMatchObject({ data: '9007199254740993' })
  })

  it('for Next.js takes what is signed', async () => {
    const { POST } = await import('../../../examples/queue-handler/next.ts')
    expect((await POST(await messageTo('https://app.example/api/emails', 'a@b.c'))).status).toBe(204)
    expect((await POST(new Request('https://app.example/', { method: 'POST', body: '{}' }))).status).toBe(401)
  })

  it('for Hono on Workers gives up where that is all that helps', async () => {
    const { default: app } = await import('../../../examples/queue-handler/worker.ts')
    const send = async (to: string) =>
      app.fetch(await messageTo('https://worker.example/emails', to), { EMAILS_SECRET: secret })
    expect((await send('a@b.c')).status).toBe(204)
    const answer = await send('nobody')
    expect([answer.status, await answer.json()]).toEqual([422, { outcome: 'fail', reason: 'not an address' }])
  })

  it('for Lambda tries again when the service that it needs says so, or fails', async () => {
    const { handler } = await import('../../../examples/queue-handler/lambda.ts')
    const request = await messageTo('https://lambda.example/', 'a@b.c')
    const event = {
      version: '2.0',
      rawPath: '/',
      rawQueryString: '',
      headers: { host: 'lambda.example', ...Object.fromEntries(request.headers) },
      body: await request.text(),
      isBase64Encoded: false,
      requestContext: { http: { method: 'POST', path: '/' } },
    } as unknown as LambdaEvent
    const mailService = vi.spyOn(globalThis, 'fetch')
    for (const [status, answered] of [
      [200, { statusCode: 204 }],
      [429, { statusCode: 503, headers: { 'retry-after': '60' } }],
      [500, { statusCode: 500, body: expect.stringContaining('the mail service answered 500') as string }],
    ] as const) {
      mailService.mockResolvedValueOnce(new Response(null, { status }))
      expect(await handler(event)).toMatchObject(answered)
    }
    mailService.mockRestore()
  })
})
