import { describe, expect, it } from 'vitest'
import { createLoginCode } from '../../../../src/server/http/session.ts'
import { expectJson, expectProblem } from './answers.ts'
import { freshName, type Api } from './target.ts'

/** What a browser sends along with a request of a page that came from the server itself. */
const ownPage = { 'sec-fetch-site': 'same-origin' }
const everything = {
  keyName: 'root',
  scopes: ['publish', 'read', 'work', 'manage'],
  streams: null,
  streamPrefix: null,
  tenant: null,
}

/** Sessions of browsers over HTTP. */
export function sessionSuite(api: Api): void {
  const send = (method: string, path: string, headers: Record<string, string>, body?: object) =>
    api.raw(path, {
      method,
      headers: { 'content-type': 'application/json', ...headers },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    })
  const logIn = (body: object, headers = ownPage) => send('POST', '/v1/session', headers, body)

  async function sessionOf(body: object): Promise<{ cookie: string; attributes: string }> {
    const answer = await logIn(body)
    await expectJson(answer, 200)
    const [cookie = '', ...attributes] = (answer.headers.get('set-cookie') ?? '').split('; ')
    return { cookie, attributes: attributes.join('; ') }
  }

  describe('a session', () => {
    it('opens what its key opens, in a cookie that no script and no other site can use', async () => {
      const { cookie, attributes } = await sessionOf({ key: api.rootKey })
      expect(attributes).toContain('HttpOnly')
      expect(attributes).toContain('SameSite=Strict')
      expect(cookie).not.toContain(api.rootKey)
      expect(await expectJson(await send('GET', '/v1/session', { cookie }), 200)).toEqual(everything)
      const stream = `/v1/streams/${freshName()}/events`
      await expectJson(await send('POST', stream, { cookie, ...ownPage }, { type: 't', data: 1 }), 201)
      await expectProblem(await logIn({ key: 'mr_key_0' }), 'UNAUTHORIZED')
      await expectProblem(await logIn({}), 'INVALID_INPUT', 'key')
    })

    it('H5: ends with its logout, also for a copy of its cookie, while other sessions go on', async () => {
      const [ended, other] = [await sessionOf({ key: api.rootKey }), await sessionOf({ key: api.rootKey })]
      await expectJson(await send('GET', '/v1/session', { cookie: ended.cookie }), 200)
      expect((await send('DELETE', '/v1/session', { cookie: ended.cookie, ...ownPage })).status).toBe(204)
      await expectProblem(await send('GET', '/v1/session', { cookie: ended.cookie }), 'UNAUTHORIZED')
      await expectJson(await send('GET', '/v1/session', { cookie: other.cookie }), 200)
    })

    it('ends with its API key', async () => {
      const input = { name: 'for a session', scopes: ['read'] }
      const key = await expectJson<{ id: string; key: string }>(
        await api.call('POST', '/v1/keys', input),
        201,
      )
      const { cookie } = await sessionOf({ key: key.key })
      const grant = { keyName: input.name, scopes: ['read'], streams: null, streamPrefix: null, tenant: null }
      expect(await expectJson(await send('GET', '/v1/session', { cookie }), 200)).toEqual(grant)
      await expectProblem(
        await send('POST', '/v1/keys', { cookie, ...ownPage }, { name: 'x', scopes: [] }),
        'FORBIDDEN',
      )
      await api.call('DELETE', `/v1/keys/${key.id}`)
      await expectProblem(await send('GET', '/v1/session', { cookie }), 'UNAUTHORIZED')
    })

    it.each([
      ['another site', { 'sec-fetch-site': 'cross-site' }],
      ['another port of the host', { 'sec-fetch-site': 'same-site' }],
      ['another origin, by a browser that names only that', { origin: 'https://elsewhere.test' }],
      ['nobody knows where', {}],
    ])('changes nothing for a page of %s', async (_, headers) => {
      const { cookie } = await sessionOf({ key: api.rootKey })
      const path = `/v1/streams/${freshName()}/events`
      const publish = await send('POST', path, { cookie, ...headers }, { type: 't', data: 1 })
      await expectProblem(publish, 'FORBIDDEN')
      await expectProblem(await logIn({ key: api.rootKey }, headers as typeof ownPage), 'FORBIDDEN')
      await expectJson(await send('POST', path, { cookie, ...ownPage }, { type: 't', data: 1 }), 201)
    })

    it('is worth nothing when it was tampered with, or signed for something else', async () => {
      const { cookie } = await sessionOf({ key: api.rootKey })
      const later = cookie.replace(/=(\d)/, (_, digit: string) => `=${(Number(digit) + 1) % 10}`)
      const code = await createLoginCode(api.rootKey, Date.now() + 60_000)
      for (const forged of [later, `millrace_session=${code}`, 'millrace_session=1.root'])
        await expectProblem(await send('GET', '/v1/session', { cookie: forged }), 'UNAUTHORIZED')
    })

    it('is opened by the code of a login link, while that is fresh', async () => {
      const { cookie } = await sessionOf({ code: await createLoginCode(api.rootKey, Date.now() + 60_000) })
      expect(await expectJson(await send('GET', '/v1/session', { cookie }), 200)).toEqual(everything)
      const old = await createLoginCode(api.rootKey, Date.now() - 1)
      const forged = await createLoginCode('another-root-key', Date.now() + 60_000)
      for (const code of [old, forged, '']) await expectProblem(await logIn({ code }), 'UNAUTHORIZED')
    })

    it('is taken from the browser again', async () => {
      const answer = await send('DELETE', '/v1/session', ownPage)
      expect(answer.status).toBe(204)
      expect(answer.headers.get('set-cookie')).toMatch(/^millrace_session\d*=; Max-Age=0/)
    })
  })
}
