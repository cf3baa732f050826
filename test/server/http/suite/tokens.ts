import { eq } from 'drizzle-orm'
import { describe, expect, it } from 'vitest'
import type { CreatedToken, PortalLink } from '../../../../src/base/api/token.ts'
import { expectJson, expectProblem } from './answers.ts'
import { freshName, type Api } from './target.ts'

/** Tokens for browsers, and links to portals, over HTTP. */
export function tokenSuite(api: Api): void {
  const as = (bearer: string, method: string, path: string, body?: unknown) =>
    api.raw(path, {
      method,
      headers: { authorization: `Bearer ${bearer}`, 'content-type': 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    })
  const issue = async (input: object, key = api.rootKey): Promise<string> =>
    (await expectJson<CreatedToken>(await as(key, 'POST', '/v1/tokens', input), 201)).token
  const link = async (input: object, key = api.rootKey): Promise<string> => {
    const { url } = await expectJson<PortalLink>(await as(key, 'POST', '/v1/portal-links', input), 201)
    return new URLSearchParams(new URL(url).hash.slice(1)).get('token') ?? ''
  }
  const createKey = async (input: object) =>
    expectJson<{ id: string; key: string }>(await api.call('POST', '/v1/keys', { name: 'n', ...input }), 201)
  const datas = async (answer: Response) =>
    (await expectJson<{ events: { data: unknown }[] }>(answer, 200)).events.map(({ data }) => data)

  describe('a token', () => {
    it('reads the events of its stream, and opens nothing else', async () => {
      const stream = freshName()
      const path = `/v1/streams/${stream}/events`
      await expectJson(
        await api.call(
          'POST',
          path,
          [1, 2].map((data) => ({ type: 'a', data })),
        ),
        201,
      )
      const token = await issue({ stream, allTenants: true })
      expect(await datas(await as(token, 'GET', path))).toEqual([1, 2])
      for (const [method, address] of [
        ['GET', `/v1/streams/${stream}x/events`],
        ['POST', path],
        ['PUT', `/v1/streams/${stream}/consumers/c`],
        ['GET', '/v1/webhooks'],
        ['POST', '/v1/keys'],
        ['POST', '/v1/tokens'],
        ['POST', '/v1/portal-links'],
      ] as const)
        await expectProblem(await as(token, method, address, method === 'GET' ? undefined : {}), 'FORBIDDEN')
    })

    it('for a tenant reads the events of the tenant in its stream, by numbers of its own', async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const path = `/v1/streams/${stream}/events`
      const events = [tenant, 'other', tenant].map((of, data) => ({ type: 'a', data, tenant: of }))
      const { offsets } = await expectJson<{ offsets: number[] }>(await api.call('POST', path, events), 201)
      const key = await createKey({ scopes: ['read'], tenant, streams: [stream] })
      for (const token of [await issue({ stream, tenant }), await issue({ stream }, key.key)]) {
        const page = await expectJson<{ events: { data: number; offset: number }[] }>(
          await as(token, 'GET', path),
          200,
        )
        expect(page.events.map(({ data }) => data)).toEqual([0, 2])
        expect(page).toEqual(await expectJson(await as(key.key, 'GET', path), 200))
        expect(page.events[0]?.offset).not.toBe(offsets[0])
      }
      await expectProblem(await as(key.key, 'POST', '/v1/tokens', { stream, tenant: 'other' }), 'FORBIDDEN')
      const forAll = await as(key.key, 'POST', '/v1/tokens', { stream, allTenants: true })
      await expectProblem(forAll, 'INVALID_INPUT', 'allTenants')
      await expectProblem(await api.call('POST', '/v1/tokens', { stream }), 'INVALID_INPUT', 'allTenants')
      expect(await datas(await as(await issue({ stream, allTenants: true }), 'GET', path))).toEqual([0, 1, 2])
    })

    it('follows a stream from its address, as an EventSource has to, and opens nothing else there', async () => {
      const stream = freshName()
      const token = await issue({ stream, allTenants: true })
      const path = `/v1/streams/${stream}/events?token=${token}`
      const answer = await api.raw(path, { headers: { accept: 'text/event-stream' } })
      expect(answer.status).toBe(200)
      await answer.body?.cancel()
      await expectProblem(await api.raw(path), 'UNAUTHORIZED')
    })

    it('ends with the key that issued it, with its time, and when a letter of it is changed', async () => {
      const stream = freshName()
      const { id, key } = await createKey({ scopes: ['read'] })
      const path = `/v1/streams/${stream}/events`
      const token = await issue({ stream, allTenants: true }, key)
      const read = (bearer: string) => as(bearer, 'GET', path)
      expect(await datas(await read(token))).toEqual([])
      const [body = '', signature = ''] = token.split('.')
      const flipped = `${body.slice(0, 30)}${body[30] === 'A' ? 'B' : 'A'}${body.slice(31)}.${signature}`
      for (const forged of [flipped, body, `${body}.`, `${token}A`, token.slice(0, -1)])
        await expectProblem(await read(forged), 'UNAUTHORIZED')
      expect((await api.call('DELETE', `/v1/keys/${id}`)).status).toBe(204)
      await expectProblem(await read(token), 'UNAUTHORIZED')
    })

    it('for a tenant ends when the tenant is erased, whoever issued it', async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const { key } = await createKey({ scopes: ['read', 'manage'] })
      const events = `/v1/streams/${stream}/events`
      const tokens = async (): Promise<[path: string, token: string][]> => [
        [events, await issue({ tenant, stream })],
        [events, await issue({ tenant, stream }, key)],
        ['/v1/webhooks', await link({ tenant, stream })],
        ['/v1/webhooks', await link({ tenant, stream }, key)],
      ]
      const before = await tokens()
      for (const [path, token] of before) await expectJson(await as(token, 'GET', path), 200)
      expect(await expectJson(await api.call('GET', `/v1/keys?tenant=${tenant}`), 200)).toMatchObject({
        keys: [],
      })
      await expectJson(await api.call('DELETE', `/v1/tenants/${tenant}`), 200)
      for (const [path, token] of before) await expectProblem(await as(token, 'GET', path), 'UNAUTHORIZED')
      for (const [path, token] of await tokens()) await expectJson(await as(token, 'GET', path), 200)
      for (const [path, token] of before) await expectProblem(await as(token, 'GET', path), 'UNAUTHORIZED')
    })

    it('does not log in, where it would become a session that outlives it', async () => {
      const token = await issue({ stream: freshName(), allTenants: true })
      const answer = await api.raw('/v1/session', {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'sec-fetch-site': 'same-origin' },
        body: JSON.stringify({ key: token }),
      })
      await expectProblem(answer, 'UNAUTHORIZED')
    })

    it.each([
      [{}, 'stream'],
      [{ stream: 'a', expiresInSeconds: 59 }, 'expiresInSeconds'],
      [{ stream: 'a', expiresInSeconds: 86_401 }, 'expiresInSeconds'],
      [{ tenant: 'acme' }, 'stream'],
      [{ tenant: 'acme', stream: null }, 'stream'],
      [{ stream: 'a', tenant: '' }, 'tenant'],
      [{ stream: 'a', tenant: null }, 'tenant'],
      [{ stream: 'a', tenant: null, allTenants: true }, 'tenant'],
      [{ stream: 'a', tenantId: 'acme' }, 'tenantId'],
      [{ stream: 'a', tenant: 'acme', allTenants: true }, 'allTenants'],
      [{ stream: 'a', scopes: ['manage'] }, 'scopes'],
    ])('is not issued for %j', async (input, field) => {
      await expectProblem(await api.call('POST', '/v1/tokens', input), 'INVALID_INPUT', field)
    })
  })

  describe('a link to a portal', () => {
    it('shows the event types of its stream before the tenant has anything there', async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const path = `/v1/streams/${stream}/types`
      const type = await expectJson(await api.call('PUT', `${path}/a`, {}), 200)
      const token = await link({ tenant, stream })
      expect(await expectJson(await as(token, 'GET', path), 200)).toEqual({ types: [type] })
    })

    it("opens the tenant's webhooks on its stream, and nothing else of the tenant", async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const url = 'https://example.com/'
      const create = async (input: object) =>
        expectJson<{ id: string }>(await api.call('POST', '/v1/webhooks', { url, ...input }), 201)
      const own = await create({ stream, tenant })
      const others = [
        await create({ stream, allTenants: true }),
        await create({ stream: freshName(), tenant }),
      ]
      const settings = { theme: { accent: '#aa3300' }, language: 'de', format: 'raw' }
      const token = await link({ tenant, stream, ...settings })
      expect(await expectJson(await as(token, 'GET', '/v1/session'), 200)).toMatchObject({
        ...{ tenant, stream, portal: settings },
      })
      const list = await expectJson<{ webhooks: { id: string }[] }>(
        await as(token, 'GET', '/v1/webhooks'),
        200,
      )
      expect(list.webhooks.map(({ id }) => id)).toEqual([own.id])
      for (const { id } of others)
        await expectProblem(await as(token, 'GET', `/v1/webhooks/${id}`), 'NOT_FOUND')
      const made = await as(token, 'POST', '/v1/webhooks', { url })
      expect(await expectJson(made, 201)).toMatchObject({ tenant, stream, format: 'raw' })
      const elsewhere = await as(token, 'POST', '/v1/webhooks', { url, stream: freshName() })
      await expectProblem(elsewhere, 'FORBIDDEN', 'stream')
      await expectProblem(await as(token, 'GET', `/v1/streams/${stream}/events`), 'FORBIDDEN')
    })

    it('lets a customer create 500 webhooks, and not one more: each costs a request for every event', async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const input = { url: 'https://example.com/' }
      const token = await link({ tenant, stream })
      await expectJson(await as(token, 'POST', '/v1/webhooks', input), 201)
      const { webhooks } = api.db.tables
      const [one] = await api.db.drizzle.select().from(webhooks).where(eq(webhooks.tenant, tenant))
      const more = Array.from({ length: 499 }, (_, n) => ({
        ...one!,
        id: `${one!.id.slice(0, -4)}-${100 + n}`,
      }))
      await api.db.drizzle.insert(webhooks).values(more)
      await expectProblem(await as(token, 'POST', '/v1/webhooks', input), 'FORBIDDEN')
      await expectJson(await api.call('POST', '/v1/webhooks', { ...input, stream, tenant }), 201)
    })

    it('gives a new webhook the header prefix of the others, which the code of the customer reads', async () => {
      const [stream, tenant, url] = [freshName(), freshName('tenant'), 'https://example.com/']
      const token = await link({ tenant, stream })
      const add = async () => expectJson(await as(token, 'POST', '/v1/webhooks', { url }), 201)
      expect(await add()).toMatchObject({ headerPrefix: null })
      const imported = { stream, tenant, url, headerPrefix: 'svix' }
      await expectJson(await api.call('POST', '/v1/webhooks', imported), 201)
      expect(await add()).toMatchObject({ headerPrefix: 'svix' })
    })

    it('neither shows nor changes what the operator keeps with a webhook', async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const kept = { headers: { 'x-team': 'billing' }, metadata: { plan: 'pro' }, rateLimit: 5 }
      const input = { stream, tenant, url: 'https://example.com/', ...kept }
      const { id } = await expectJson<{ id: string }>(await api.call('POST', '/v1/webhooks', input), 201)
      const path = `/v1/webhooks/${id}`
      const token = await link({ tenant, stream })
      expect(await expectJson(await as(token, 'GET', path), 200)).toMatchObject({ headers: {}, metadata: {} })
      for (const [field, value] of Object.entries(kept)) {
        await expectProblem(await as(token, 'PATCH', path, { [field]: value }), 'FORBIDDEN', field)
        const more = { url: 'https://example.com/', [field]: value }
        await expectProblem(await as(token, 'POST', '/v1/webhooks', more), 'FORBIDDEN', field)
      }
      await expectJson(await as(token, 'PATCH', path, { description: 'Mine', types: ['a'] }), 200)
      expect(await expectJson(await api.call('GET', path), 200)).toMatchObject({ ...kept, types: ['a'] })
    })

    it('that is read-only changes nothing', async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const token = await link({ tenant, stream, readOnly: true })
      await expectJson(await as(token, 'GET', '/v1/webhooks'), 200)
      const made = await as(token, 'POST', '/v1/webhooks', { url: 'https://example.com/' })
      await expectProblem(made, 'FORBIDDEN')
    })

    it('is issued only by a key that could do as much itself', async () => {
      const input = { tenant: 'acme', stream: 'orders' }
      for (const scopes of [['read'], ['manage']]) {
        const { key } = await createKey({ scopes })
        await expectProblem(await as(key, 'POST', '/v1/portal-links', input), 'FORBIDDEN')
      }
      const { key } = await createKey({
        scopes: ['read', 'manage'],
        tenant: 'globex',
        streams: [input.stream],
      })
      await expectProblem(await as(key, 'POST', '/v1/portal-links', input), 'FORBIDDEN', 'tenant')
      expect(await link({ ...input, tenant: 'globex' }, key)).toMatch(/^mr_token_/)
    })

    it('is only issued with a returnUrl of http or https', async () => {
      for (const returnUrl of ['javascript:alert(1)', '/settings', '//app.example', 'https://', '']) {
        const input = { tenant: 'acme', stream: 'orders', returnUrl }
        await expectProblem(await api.call('POST', '/v1/portal-links', input), 'INVALID_INPUT', 'returnUrl')
      }
    })

    it.each([
      [{ accent: 'red' }, 'theme.accent'],
      [{ logo: 'javascript:alert(1)' }, 'theme.logo'],
      [{ scheme: 'blue' }, 'theme.scheme'],
    ])('is not issued with the theme %j', async (theme, field) => {
      const answer = await api.call('POST', '/v1/portal-links', { tenant: 'acme', stream: 'orders', theme })
      await expectProblem(answer, 'INVALID_INPUT', field)
    })
  })
}
