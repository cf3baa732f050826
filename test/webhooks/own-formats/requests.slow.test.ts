import { createHmac } from 'node:crypto'
import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { WebhookInput } from '../../../src/base/api/webhook.ts'
import { defineApp, type Format, type FormatInput } from '../../../src/app/entries/node-app.ts'
import { testApp, type DeliveredWebhook, type TestApp } from '../../../src/app/testing/test-app.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { answerChallenge, textSecret, verifyWebhook } from '../../../src/webhooks/signing/receive.ts'
import { call } from '../../app/support/apps.ts'
import { run } from '../../cli/support/run.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'

const hex = (secret: string, text: string): string => createHmac('sha256', secret).update(text).digest('hex')
const signed: Format = ({ event, secrets, attempt }) => {
  const body = JSON.stringify({ event: event.type, payload: event.data, attempt })
  return { body, headers: { 'X-Signature': secrets.map((secret) => hex(secret, body)).join() } }
}

let format: Format
let inputs: FormatInput[]
let respond: (request: DeliveredWebhook) => number | Promise<Response>
let test: TestApp
let before: number

const app = defineApp({ log: silentLog })
const orders = app.stream('orders', {
  events: {
    'order.placed': z.object({ total: z.number() }),
    'order.paid': { schema: z.object({ total: z.number() }), example: { total: 42 } },
    'user.created': { schema: z.object({ name: z.string() }), example: { name: 'Example' } },
  },
  formats: { own: (input) => (inputs.push(input), format(input)) },
})
const { store } = app

beforeAll(async () => {
  test = await testApp(app, {
    env: { REGION: 'eu' },
    respond: (request) => respond(request as DeliveredWebhook),
  })
})
afterAll(() => test.close())
beforeEach(async () => {
  for (const { id } of (await store.webhooks.list()).webhooks) await store.webhooks.delete(id)
  ;[format, inputs, respond, before] = [signed, [], () => 200, test.delivered().length]
})

const url = 'https://shop.example/hook'
const create = (more?: Partial<WebhookInput>) =>
  store.webhooks.create(orAllTenants({ stream: 'orders', url, format: 'own', jitterPercent: 0, ...more }))
const sent = (): DeliveredWebhook[] => test.delivered().slice(before)
const verify = (secret: string, { headers, body }: DeliveredWebhook) =>
  verifyWebhook({ secret, headers, body, toleranceSeconds: Infinity })

const cli = (...args: string[]) =>
  run(['webhooks', ...args], {
    env: { MILLRACE_URL: 'https://app.test/millrace', MILLRACE_KEY: test.key },
    fetch: (input, init) => app.fetch(new Request(input, init)),
  })

async function place(total = 1, more: { key?: string; tenant?: string } = {}): Promise<number> {
  const { offset } = await orders.publish({ type: 'order.placed', data: { total }, ...more })
  await test.runUntilIdle()
  return offset
}

it('W9: a format gets the event, the webhook and the attempt, and its result is what is sent', async () => {
  const metadata = { plan: 'pro' }
  const { id, secret } = await create({ tenant: 'acme', description: 'Shop', metadata })
  const event = { type: 'order.placed', data: { total: 5 }, key: 'k', tenant: 'acme' } as const
  await orders.publish({ ...event, headers: { source: 'web' } })
  await test.runUntilIdle()

  const [request] = sent() as [DeliveredWebhook]
  expect(inputs).toHaveLength(1)
  expect({ ...inputs[0] }).toEqual({
    event: {
      ...{ ...event, id: request.headers['webhook-id'], dataText: '{"total":5}', isTest: false },
      ...{ headers: expect.objectContaining({ source: 'web' }), publishedAt: expect.any(Date) },
    },
    webhook: { id, url, stream: 'orders', tenant: 'acme', description: 'Shop', metadata },
    ...{ secret, secrets: [secret], attempt: 1, time: expect.any(Date), signal: expect.any(AbortSignal) },
    env: expect.objectContaining({ REGION: 'eu' }),
  })
  expect(request.body).toBe('{"event":"order.placed","payload":{"total":5},"attempt":1}')
  expect(request.headers).toMatchObject({
    'content-type': 'application/json',
    'x-signature': hex(secret, request.body),
    'webhook-timestamp': String(Math.floor(inputs[0]!.time.getTime() / 1000)),
  })
  await verify(secret, request)
})

it('W2: every attempt runs the format again with the same id, and a redrive starts at 1', async () => {
  const { id } = await create({ maxAttempts: 2 })
  respond = () => 500
  await place()
  await test.advance(5_000)
  respond = () => 200
  expect(await store.webhooks.redrive(id)).toBe(1)
  await test.runUntilIdle()
  expect(sent().map(({ payload }) => (payload as { attempt: number }).attempt)).toEqual([1, 2, 1])
  expect(new Set(sent().map(({ headers }) => headers['webhook-id'])).size).toBe(1)
})

it('retryAll sends at once what has waited for a failing format', async () => {
  const { id } = await create()
  format = () => Promise.reject(new Error('no table of plans'))
  for (const key of ['a', 'a', 'b']) await place(1, { key })
  await test.advance(60_000)
  expect((await cli('deliveries', id)).out).toContain('no table of plans')
  expect((await store.webhooks.list({ failing: true })).webhooks).toEqual([])
  expect((await store.webhooks.attempts(id)).attempts).toEqual([])
  format = signed
  await store.webhooks.retryAll(id)
  await test.runUntilIdle()
  expect(sent()).toHaveLength(3)
})

const withCharset = { 'Content-Type': 'application/json; charset=UTF-8' }

it.for([
  [{ format: 'standard', headers: withCharset }, undefined, withCharset['Content-Type']],
  [{ format: 'raw', secretHeaders: withCharset }, undefined, withCharset['Content-Type']],
  [{ format: 'cloudevents', headers: withCharset }, undefined, 'application/cloudevents+json; charset=utf-8'],
  [{ headers: withCharset }, undefined, withCharset['Content-Type']],
  [{ headers: withCharset }, 'application/json', withCharset['Content-Type']],
  [{ headers: withCharset }, 'text/plain', 'text/plain'],
] as const)(
  "a webhook's content type only adds the charset to plain JSON (%j)",
  async ([input, own, expected]) => {
    format = () => ({ body: '{}', headers: { 'Content-Type': own } })
    await create(input)
    await place()
    expect(sent()).toMatchObject([{ headers: { 'content-type': expected } }])
  },
)

it('sends a form, with the content type and the user agent of the format', async () => {
  const headers = {
    'Content-Type': 'application/x-www-form-urlencoded',
    'User-Agent': 'Shop/1.0',
    'x-no': '',
  }
  format = async () => ({ body: 'grant_type=none&a=%C3%A4', headers: { ...headers, 'x-unset': undefined } })
  const { id } = await create()
  await place()
  expect(sent()).toMatchObject([{ body: 'grant_type=none&a=%C3%A4', payload: undefined }])
  expect(sent()[0]!.headers).toMatchObject(Object.fromEntries(new Headers(headers)))
  expect(sent()[0]!.headers).not.toHaveProperty('x-unset')
  const preview = await orders.preview(id, { type: 'order.placed', data: { total: 1 } })
  expect(preview!.headerNames.filter((name) => !name.startsWith('webhook-')).toSorted()).toEqual([
    ...['Content-Type', 'User-Agent', 'accept', 'accept-encoding', 'x-no'],
  ])
})

it("W9: the standard signature covers a format's own id and timestamp, unless it signs itself", async () => {
  const own = { 'webhook-id': '0b0e7d0c-6f55-4a5e-9d3c-1f6f4f0f8a11', 'webhook-timestamp': '1800000000' }
  format = () => ({ body: '{}', headers: own })
  const { secret } = await create({ headerPrefix: 'svix' })
  await place()
  format = () => ({ body: '{}', headers: { 'webhook-signature': 'v1,mine' } })
  await place()
  const [first, second] = sent() as [DeliveredWebhook, DeliveredWebhook]
  expect(first.headers).toMatchObject({ ...own, 'svix-id': own['webhook-id'] })
  await verify(secret, first)
  expect(second.headers['webhook-signature']).toBe('v1,mine')
})

it("W9: a format changes neither the URL, nor the endpoint's headers, nor what others get", async () => {
  format = ({ webhook, event, secrets }) => {
    const body = JSON.stringify([webhook.url, webhook.metadata, event.data, secrets.length])
    Object.assign(webhook, { url: 'https://other.example/' })
    for (const part of [webhook.metadata, event.data, event.headers]) Object.assign(part!, { changed: 'yes' })
    secrets.push('more')
    return { body, headers: { Authorization: 'Bearer mine', x_api_key: 'mine', 'x-team': 'mine' } }
  }
  const auth = { type: 'basic', username: 'u', password: 'p' } as const
  await create({ auth, secretHeaders: { 'x-api-key': 'theirs' }, headers: { 'x-team': 'theirs' } })
  await store.webhooks.create({ stream: 'orders', url: `${url}/raw`, format: 'raw', allTenants: true })
  await orders.publishMany([1, 1].map((total) => ({ type: 'order.placed', data: { total }, key: 'k' })))
  await test.runUntilIdle()
  const own = sent().filter((request) => request.url === url)
  expect(own.map(({ payload }) => payload)).toEqual([1, 2].map(() => [url, {}, { total: 1 }, 1]))
  expect(own[0]!.headers).toMatchObject({
    authorization: 'Basic dTpw',
    'x-api-key': 'theirs',
    'x-team': 'theirs',
  })
  expect(own[0]!.headers).not.toHaveProperty('x_api_key')
  expect(sent().filter((request) => request.url !== url)).toMatchObject(
    [1, 2].map(() => ({ body: '{"total":1}' })),
  )
})

it('W9: false skips an event, also one that has failed before, and the next with its key follows', async () => {
  const { id } = await create()
  format = (input) => input.event.dataText !== '{"total":0}' && input.attempt === 1 && signed(input)
  await place(0, { key: 'k' })
  respond = () => 500
  await place(1, { key: 'k' })
  respond = () => 200
  const offset = await place(2, { key: 'k' })
  await test.advance(5_000)
  expect(sent().map(({ payload }) => payload)).toMatchObject([1, 2].map((total) => ({ payload: { total } })))
  expect(await store.webhooks.get(id)).toMatchObject({ offset, retrying: 0, blocked: 0, dead: 0 })
  expect((await store.webhooks.attempts(id)).attempts).toHaveLength(2)
})

it('W10: the days in which the format was broken do not count towards disabling the endpoint', async () => {
  const { id } = await create()
  respond = () => 500
  await place()
  format = () => ({ body: undefined as never })
  await test.advance(5_000)
  await test.pglite.query("update millrace.webhooks set disable_after = disable_after - interval '144 hours'")
  format = signed
  await test.advance(5_000)
  expect(sent()).toMatchObject([{ payload: { attempt: 1 } }, { payload: { attempt: 2 } }])
  expect(await store.webhooks.get(id)).toMatchObject({ state: 'active', retrying: 1 })
})

it('makes a worker start again when the metadata changes, but only for a format of the app', async () => {
  const ids = [(await create()).id, (await create({ format: 'raw' })).id]
  for (const id of ids) await store.webhooks.update(id, { metadata: { version: '2' } })
  const { rows } = await test.pglite.query(
    'select format, lease_version > 0 as outdated from millrace.webhooks order by 1',
  )
  expect(rows).toEqual([
    { format: 'own', outdated: true },
    { format: 'raw', outdated: false },
  ])
})

describe('a secret', () => {
  it.each([
    'x',
    ' Schlüssel mit 🔑 ',
    '\ufeffnul\0',
    'whsec_short',
    `whsec_${'ab'.repeat(32)}`,
    `whsk_${btoa('s'.repeat(32))}`,
    'whtxt_YQ==',
    'k'.repeat(1024),
  ])('W9: is the text that was given, at creation and in a rotation (%#)', async (text) => {
    const created = await create({ secret: text })
    const next = `${text.slice(0, -1)}!`
    expect(created).toMatchObject({ secret: text, signature: 'v1' })
    expect(await store.webhooks.rotateSecret(created.id, { secret: next })).toMatchObject({ secret: next })
    await place()
    expect(inputs).toMatchObject([{ secret: next, secrets: [next, text] }])
    for (const secret of [text, next]) await verify(textSecret(secret), sent()[0]!)
  })

  it('is rotated by the command line without a promise that the old one signs', async () => {
    const { id } = await create()
    const { out } = await cli('rotate-secret', id)
    expect(out).toContain('its format gets both in `secrets` until')
    expect(out).not.toContain('also signs')
  })

  it('signs the standard headers with its UTF-8 bytes, and answers a challenge', async () => {
    const secret = 'polar_whs_Schlüssel'
    const { id } = await create({ secret })
    await place()
    const { headers, body } = sent()[0]!
    const at = new Date(Number(headers['webhook-timestamp']) * 1000)
    const library = new Webhook(Buffer.from(secret).toString('base64'))
    expect(headers['webhook-signature']).toBe(library.sign(headers['webhook-id']!, at, body))
    respond = async (request) =>
      (await answerChallenge({ secret: textSecret(secret), headers: request.headers }))!
    await store.webhooks.challenge(id)
    expect(sent()[1]!.status).toBe(204)
  })

  it.each([
    ['own', ''],
    ['own', 'k'.repeat(1025)],
    ['own', '\ud800'],
    ['standard', 'any text'],
    ['standard', textSecret('any text')],
  ])('is refused if the format %s cannot sign with it (%#)', async (name, secret) => {
    await expect(create({ format: name, secret })).rejects.toMatchObject({ details: { field: 'secret' } })
  })
})

describe('a test event', () => {
  it('goes through the format', async () => {
    const { id } = await create({ tenant: 'acme' })
    expect(await store.webhooks.test(id)).toMatchObject({ delivered: true })
    expect(inputs).toMatchObject([
      { event: { type: 'millrace.test', isTest: true, tenant: 'acme' }, attempt: 1 },
    ])
    expect(sent()).toMatchObject([{ payload: { event: 'millrace.test' } }])
  })

  it('W16: is reported, whatever onAnswer throws, and a preview is not', async () => {
    const told: unknown[] = []
    const onAnswer = (answer: unknown): never => {
      told.push(answer)
      throw new Error('no log')
    }
    format = () => ({ body: '{}', onAnswer })
    respond = async () => new Response('ok', { headers: { 'X-Id': '7' } })
    const { id } = await create()
    await orders.preview(id, { type: 'order.placed', data: { total: 1 } })
    expect(await store.webhooks.test(id)).toMatchObject({ delivered: true })
    expect(told).toMatchObject([{ status: 200, headers: { 'x-id': '7' }, body: 'ok', error: null }])
    respond = async () => new Response('later', { status: 503 })
    await store.webhooks.test(id)
    expect(told).toMatchObject([{ isLast: true }, { status: 503, isLast: true }])
  })

  it("is an example of one of the webhook's types if the format only knows those", async () => {
    format = (input) => (input.event.type === 'millrace.test' ? (undefined as never) : signed(input))
    const { id } = await create({ types: ['user.*'] })
    expect(await store.webhooks.test(id)).toMatchObject({ delivered: true })
    expect(sent()).toMatchObject([{ payload: { event: 'user.created', payload: { name: 'Example' } } }])
    expect(inputs.at(-1)!.event.isTest).toBe(true)
  })

  it('only asks for an example if the format has got none', async () => {
    format = (input) => !input.event.isTest && signed(input)
    const errorFor = async (type: string) =>
      (await store.webhooks.test((await create({ types: [type] })).id)).formatError
    expect(await errorFor('order.paid')).toContain('the examples, which also have isTest')
    expect(await errorFor('order.placed')).toContain('give an example')
  })

  it('is the example of the type that is asked for, in any format, from the library and the command line', async () => {
    const [own, standard] = [await create({ types: ['user.*'] }), await create({ format: 'standard' })]
    expect(await store.webhooks.test(own.id, { type: 'order.paid' })).toMatchObject({ delivered: true })
    expect(inputs).toMatchObject([{ event: { type: 'order.paid', data: { total: 42 }, isTest: true } }])
    expect(await cli('test', standard.id, '--type', 'user.created')).toMatchObject({ code: 0 })
    expect(await verify(standard.secret, sent()[1]!)).toBeDefined()
    expect(JSON.parse(sent()[1]!.body)).toMatchObject({ type: 'user.created', data: { name: 'Example' } })

    format = (input) => input.event.type !== 'order.paid' && signed(input)
    expect((await store.webhooks.test(own.id, { type: 'order.paid' })).formatError).toContain('this type')
    for (const type of ['order.placed', 'unknown', '', 'a\0', 7 as never]) {
      const refused = { code: 'INVALID_INPUT', details: { field: 'type' } }
      await expect(store.webhooks.test(standard.id, { type })).rejects.toMatchObject(refused)
    }
    expect(sent()).toHaveLength(2)
  })

  it("prints the format's error on the command line, safe for a terminal", async () => {
    const { id } = await create()
    format = () => Promise.reject(new Error('no plans\u001b[2J'))
    const { code, out } = await cli('test', id)
    expect([code, out]).toEqual([1, expect.stringContaining('\nError: no plans')])
    expect(out).not.toContain('\u001b')
  })

  it('W10: tells the operator why the format has made no request, and customers only that it has', async () => {
    const { id } = await create({ tenant: 'acme' })
    format = () => false
    expect(await store.webhooks.test(id)).toMatchObject({ formatError: expect.stringContaining('skipped') })
    format = () => Promise.reject(new Error('no table of plans'))
    const testAs = async (key: string) => (await call(app, `/v1/webhooks/${id}/test`, {}, key)).text()
    expect(await testAs(test.key)).toContain('"formatError":"Error: no table of plans"')
    const { key: token } = await store.keys.create({
      name: 'acme',
      scopes: ['read', 'manage'],
      tenant: 'acme',
      streams: ['orders'],
    })
    await place(1, { tenant: 'acme' })
    const paths = ['', '/deliveries', '/attempts', '/failure']
    const pages = paths.map(async (path) =>
      (await call(app, `/v1/webhooks/${id}${path}`, undefined, token)).text(),
    )
    const seen = [await testAs(token), ...(await Promise.all(pages))]
    expect(seen.filter((page) => page.includes('could not prepare'))).toHaveLength(3)
    expect(JSON.parse(seen[1]).lastTest.error).toContain('could not prepare')
    expect(seen.join()).not.toContain('plans')
    expect(sent()).toEqual([])
  })
})

it.each([
  [{ standard: signed }, 'formats.standard'],
  [{ 'a b': signed }, 'formats.a b'],
  [{ legacy: { body: '' } }, 'formats.legacy'],
  [signed, 'formats'],
  [new Map([['legacy', signed]]), 'formats'],
])('refuses a bad declaration by its name (%#)', (formats, field) => {
  expect(() => defineApp().stream('s', { formats: formats as never })).toThrow(
    expect.objectContaining({ code: 'INVALID_INPUT', details: { field } }),
  )
})
