import { expect, it } from 'vitest'
import type { Webhook } from '../../../src/base/api/webhook.ts'
import { sealCredentials } from '../../../src/webhooks/sealing/stored-credentials.ts'
import { urlOf, type Answer } from '../../runtime/edge/support/driven-endpoints.ts'
import { expectEachOnce, numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { withQueue } from '../../runtime/edge/support/ways.ts'
import { oauth, provideTokens } from './support/oauth.ts'
import { sealer } from '../../support/encryption.ts'

const start = usePlatform()
const forwarder = { forwarders: 1 }

it.for([
  ['a forwarder', forwarder],
  ['a drain', withQueue],
] as const)('%s sends passwords and secret headers, and logs neither', async ([, way]) => {
  const platform = await start(way)
  const { endpoints, store } = platform
  endpoints.answer = ({ headers }) => ({ status: 500, body: `${headers.authorization} ${headers['x-key']}` })
  const { id } = await platform.webhook('hook', {
    ...{ url: 'https://ada:p%40ss@hook.example/', eventHeaders: true, maxAttempts: 1 },
    ...{ headers: { 'x-key': 'old' }, secretHeaders: { 'X-Key': 'an-api-key' } },
  })
  await store.stream('orders').publish({ type: 'made', data: 0, headers: { 'x-key': 'of the event' } })
  const jobs = store.queue('jobs')
  const { target } = await jobs.configure({
    target: { url: 'https://ada:p%40ss@jobs.example/', timeoutMs: 1000 },
  })
  await jobs.configure({ target })
  await jobs.send({ data: 0, maxAttempts: 1 })
  await platform.advance(4_000)
  const authorization = `Basic ${btoa('ada:p@ss')}`
  expect(endpoints.at('hook')).toMatchObject([{ headers: { authorization, 'x-key': 'an-api-key' } }])
  expect(endpoints.at('jobs')).toMatchObject([{ headers: { authorization } }])
  expect(await store.webhooks.failure(id)).toMatchObject({ answer: '*** ***' })
  expect(await jobs.deadLetters()).toMatchObject([{ reason: expect.stringContaining('500: *** ') }])
})

it.for([
  ['a forwarder', forwarder],
  ['a drain', withQueue],
] as const)(
  '%s sends to a URL pasted with an invisible character, and hides an escaped key',
  async ([, way]) => {
    const platform = await start(way)
    const { endpoints, store } = platform
    endpoints.answer = () => ({ status: 401, body: String.raw`{"key":"k\u002b9\u0026x7\u003d\u003d"}` })
    const { id, url } = await platform.webhook('hook', {
      url: 'https://hook.example/in\u200b',
      maxAttempts: 1,
      secretHeaders: { 'x-key': 'k+9&x7==' },
    })
    await store.stream('orders').publish({ type: 'made', data: 0 })
    await platform.advance(4_000)
    expect(url).toBe('https://hook.example/in')
    expect(await store.webhooks.failure(id)).toMatchObject({ answer: '{"key":"***"}' })
  },
)

it('fetches one token for many deliveries, and renews it after a 401 and before it expires', async () => {
  const platform = await start(forwarder)
  const valid = provideTokens(platform)
  const { id } = await platform.webhook('hook', { auth: { ...oauth, scope: 'a b' }, ordering: 'none' })
  async function tokensAfter(ms: number): Promise<number> {
    await platform.publish(numbered(4))
    await platform.advance(ms)
    return platform.endpoints.at('login').length
  }
  expect([await tokensAfter(5_000), await tokensAfter(5_000)]).toEqual([1, 1])
  valid.clear()
  expect([await tokensAfter(55_000), await tokensAfter(3_000)]).toEqual([2, 3])
  expect(platform.endpoints.arrivals[0]).toMatchObject({
    body: 'grant_type=client_credentials&scope=a%20b',
    headers: { authorization: `Basic ${btoa('my%20shop:a%2Bb%3Asecret')}` },
  })
  const { attempts } = await platform.store.webhooks.attempts(id)
  expect(attempts).toMatchObject(Array.from({ length: 16 }, () => ({ attempt: 1, outcome: 'delivered' })))
  await platform.store.webhooks.update(id, { auth: oauth })
  await platform.advance(2_000)
  expect(await tokensAfter(3_000)).toBe(4)
})

it('does not fetch a token for each event that an endpoint refuses', async () => {
  const platform = await start(forwarder)
  platform.endpoints.answer = ({ to }) => ({
    status: to === 'login' ? 200 : 401,
    body: '{"access_token":"token-1"}',
  })
  const { id } = await platform.webhook('hook', { auth: oauth, ordering: 'stream', maxAttempts: 1 })
  await platform.publish(numbered(3))
  await platform.advance(4_000)
  expect(platform.endpoints.arrivals.map(({ to }) => to)).toEqual(['login', 'hook', 'hook', 'hook'])
  expect(await platform.store.webhooks.failure(id)).toMatchObject({
    cause: 'unauthorized',
    answer: '{"access_token":"***"}',
  })
})

it("counts token requests against a drain's subrequests", async () => {
  const platform = await start({ ...withQueue, subrequests: 30 })
  // each delivery needs a token of its own
  platform.endpoints.answer = () => ({ afterMs: 10, body: '{"access_token":"a","expires_in":0.001}' })
  await platform.webhook('hook', { auth: oauth, ordering: 'stream', maxAttempts: 1 })
  await platform.publish(numbered(15))
  await platform.advance(20_000)
  expect(platform.excesses).toEqual([])
  expectEachOnce(platform.endpoints.at('hook'), 15)
})

it('leaves an attempt to the next drain if no subrequest is left to renew its token', async () => {
  const platform = await start({ ...withQueue, subrequests: 30 })
  const { endpoints } = platform
  // while the second request to `hook` waits for its 401, `busy` uses up the subrequests
  endpoints.answer = ({ to, data }, attempt) => {
    if (to === 'login') return { body: '{"access_token":"a"}' }
    if (data === 0) return { afterMs: to === 'hook' ? 5_100 : 6_000 }
    return to === 'hook' && data === 1 && attempt === 1 ? { status: 401, afterMs: 3_000 } : { afterMs: 10 }
  }
  const { id } = await platform.webhook('hook', { auth: oauth, ordering: 'stream', maxAttempts: 1 })
  await platform.webhook('busy', { ordering: 'stream' })
  await platform.publish(numbered(20))
  await platform.advance(25_000)
  const [, refused, repeated] = endpoints.at('hook')
  expect([refused, repeated]).toMatchObject([{ status: 401 }, { data: 1, status: 200 }])
  expect(repeated!.sender).not.toBe(refused!.sender)
  expect(await platform.store.webhooks.get(id)).toMatchObject({ lag: 0, dead: 0 })
})

it('says why there is no token, and calls no token URL that is forbidden (W6)', async () => {
  const platform = await start(forwarder)
  const refusal = JSON.stringify({ error: 'invalid_client', error_description: `not ${oauth.clientSecret}` })
  const cases: Record<string, [Answer, string]> = {
    refuses: [{ status: 401, body: refusal }, '401: invalid_client: not ***'],
    gone: [{ status: 410, body: 'null' }, 'answered 410'],
    moved: [{ status: 307, headers: { location: urlOf('hook') } }, 'redirects are not followed'],
    odd: [{ body: '{"access_token":"a\\r\\nb"}' }, 'without a bearer token'],
    hangs: [{ afterMs: Infinity }, 'timeout: '],
    internal: [{}, 'forbidden: '],
  }
  platform.endpoints.answer = ({ to }) => cases[to]![0]
  const ids: Record<string, string> = {}
  for (const name of Object.keys(cases))
    ids[name] = (
      await platform.webhook('hook', { auth: { ...oauth, tokenUrl: urlOf(name) }, timeoutMs: 1000 })
    ).id
  const internal = await sealCredentials(
    sealer,
    { ...oauth, tokenUrl: 'https://[::1]/' },
    ids.internal!,
    'auth',
  )
  await platform.sql(`update millrace.webhooks set sealed_auth = '${internal}' where id = '${ids.internal}'`)
  await platform.publish(numbered(1))
  await platform.advance(4_000)
  for (const [name, [, words]] of Object.entries(cases))
    expect(await platform.store.webhooks.failure(ids[name]!)).toEqual({
      ...{ cause: 'access-token', error: expect.stringContaining(words) },
      ...{ answer: null, nextAttemptAt: expect.any(String) },
    })
  expect(platform.endpoints.arrivals).toHaveLength(5)
})

it('authenticates tests, challenges and deliveries with encrypted credentials', async () => {
  const platform = await start()
  provideTokens(platform)
  const { id } = await platform.webhook('hook')
  await platform.call<Webhook>('PATCH', `/v1/webhooks/${id}`, {
    auth: { ...oauth, audience: 'api', clientAuth: 'body' },
  })
  expect(JSON.stringify(await platform.sql('select * from millrace.webhooks'))).not.toContain(
    oauth.clientSecret,
  )
  expect(await platform.call('POST', `/v1/webhooks/${id}/test`)).toMatchObject({ answer: '***' })
  await platform.call('POST', `/v1/webhooks/${id}/challenge`)
  await platform.publish(numbered(1))
  await platform.untilArrived(6)
  expect(platform.endpoints.at('hook').map(({ status }) => status)).toEqual([200, 200, 200])
  const { headers, body } = platform.endpoints.arrivals[0]!
  expect(headers).not.toHaveProperty('authorization')
  expect(body).toContain('&audience=api&client_id=my%20shop&client_secret=a%2Bb%3Asecret')
})
