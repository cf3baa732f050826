import { describe, expect, it } from 'vitest'
import { methodAndPath, type Route } from '../../../../src/base/api/routes/route.ts'
import { routes } from '../../../../src/base/api/routes/routes.ts'
import { expectJson, expectProblem } from './answers.ts'
import { freshName, type Api } from './target.ts'

interface Created {
  id: string
  key: string
}

/** API keys over HTTP: how they are made, what each opens, and that a revoked one opens nothing. */
export function keySuite(api: Api): void {
  const create = async (input: object): Promise<Created> =>
    expectJson<Created>(await api.call('POST', '/v1/keys', { name: 'for a test', ...input }), 201)
  const as = ({ key }: Created, method: string, path: string, body?: unknown) =>
    api.raw(path, {
      method,
      headers: { authorization: `Bearer ${key}`, 'content-type': 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    })

  describe('an API key', () => {
    it('H1: is created once for an Idempotency-Key', async () => {
      const name = freshName()
      const post = async (): Promise<Created> =>
        expectJson<Created>(
          await api.call('POST', '/v1/keys', { name, scopes: ['read'] }, { 'idempotency-key': name }),
          201,
        )
      const [first, concurrent] = await Promise.all([post(), post()])
      expect([concurrent, await post()]).toEqual([first, first])
      expect((await as(first, 'GET', '/v1/session')).status).toBe(200)
    })

    it('is shown once, stored as a hash, listed without it, and opens nothing once revoked', async () => {
      const made = await create({ scopes: ['read', 'publish'] })
      expect(made).toMatchObject({
        id: expect.stringMatching(/^key_[0-9a-f]{20}$/) as string,
        key: expect.stringMatching(/^mr_key_[0-9a-f]{48}$/) as string,
        name: 'for a test',
        scopes: ['publish', 'read'],
        streamPrefix: null,
        tenant: null,
      })
      const stored = await api.db.drizzle.select().from(api.db.tables.apiKeys)
      expect(JSON.stringify(stored)).toContain(made.id)
      expect(JSON.stringify(stored)).not.toContain(made.key.slice(7, 20))
      const before = made.id.slice(0, -1)
      const page = await expectJson<{ keys: object[] }>(
        await api.call('GET', `/v1/keys?limit=1&cursor=${before}`),
        200,
      )
      const { key: _, ...shown } = made
      expect(page.keys).toEqual([shown])
      await expectJson(await as(made, 'GET', '/v1/streams'), 200)
      expect((await api.call('DELETE', `/v1/keys/${made.id}`)).status).toBe(204)
      await expectProblem(await as(made, 'GET', '/v1/streams'), 'UNAUTHORIZED')
      await expectProblem(await api.call('DELETE', `/v1/keys/${made.id}`), 'NOT_FOUND')
    })

    it.each(['publish', 'read', 'work', 'manage'] as const)(
      'with the scope %s opens what needs it and nothing else',
      async (own) => {
        const key = await create({ scopes: [own] })
        for (const [name, { scopes: needed }] of Object.entries<Route>(routes)) {
          if (needed.length === 0) continue
          const [method, path] = methodAndPath(name)
          // as the work routes may not be served here, an address that is not there is passed over
          const address = path.replace(/:\w+/g, 'scoped')
          // a parameter that no address knows: refused before anything is done, but after the key was looked at
          const answer = await as(key, method, `${address}?nothing=1`, method === 'GET' ? undefined : {})
          const { code } = (await answer.json().catch(() => ({}))) as { code?: string }
          const passed = code !== 'FORBIDDEN'
          expect({ method, path, passed }).toEqual({
            method,
            path,
            passed: code === 'NOT_FOUND' || needed.every((scope) => scope === own),
          })
        }
        for (const address of ['/v1/webhooks', '/v1/keys']) {
          const answer = await as(key, 'GET', address)
          expect(answer.status).toBe(own === 'manage' ? 200 : 403)
          await answer.body?.cancel()
        }
      },
    )

    it.each([
      ['POST', '/v1/webhooks', 'read'],
      ['PATCH', '/v1/webhooks/wh_1', 'read'],
      ['POST', '/v1/webhooks/wh_1/seek', 'read'],
      ['POST', '/v1/webhooks/wh_1/redrive', 'read'],
      ['POST', '/v1/webhooks/wh_1/rotate-secret', 'read'],
      ['GET', '/v1/webhooks/wh_1/deliveries', 'read'],
      ['GET', '/v1/webhooks/wh_1/deliveries/1', 'read'],
      ['GET', '/v1/webhooks/wh_1/attempts', 'read'],
      ['GET', '/v1/streams/s/events/1/deliveries', 'read'],
      ['PUT', '/v1/schedules/s', 'publish'],
      ['POST', '/v1/schedules/s/run', 'publish'],
      ['POST', '/v1/queues/q/redrive', 'publish'],
      ['PUT', '/v1/topics/t/queues/q', 'publish'],
    ])('that may only manage is refused %s %s, by which it could also %s', async (method, path, scope) => {
      const key = await create({ scopes: ['manage'] })
      const body = method === 'GET' ? undefined : {}
      const answerTo = async (address: string) =>
        (await as(key, method, address, body)).json() as Promise<{ detail: string }>
      const [answer, absent] = [await answerTo(path), await answerTo('/v1/nothing')]
      // some targets don't serve the work routes
      const isServed = answer.detail !== absent.detail
      expect(answer).toMatchObject(isServed ? { code: 'FORBIDDEN', scope } : {})
    })

    it('says which scope it lacks', async () => {
      const key = await create({ scopes: ['read'] })
      const answer = await as(key, 'POST', `/v1/streams/${freshName()}/events`, { type: 'a', data: 1 })
      expect(await expectProblem(answer, 'FORBIDDEN')).toMatchObject({ scope: 'publish' })
    })

    it('with a stream prefix reaches only such streams', async () => {
      const prefix = `${freshName('tenant')}.`
      const key = await create({ scopes: ['publish', 'read', 'manage'], streamPrefix: prefix })
      const event = { type: 'a', data: 1 }
      await expectJson(await as(key, 'POST', `/v1/streams/${prefix}orders/events`, event), 201)
      await expectJson(await as(key, 'GET', `/v1/streams/${prefix}orders/consumers/c`), 200)
      const mine = await expectJson<{ streams: object[] }>(
        await as(key, 'GET', `/v1/streams?prefix=${prefix}`),
        200,
      )
      expect(mine.streams).toHaveLength(1)
      for (const [method, path] of [
        ['POST', `/v1/streams/${prefix.slice(0, -1)}/events`],
        ['GET', '/v1/streams'],
        ['GET', `/v1/streams?prefix=${prefix.slice(0, -1)}`],
        ['GET', '/v1/webhooks'],
        ['POST', '/v1/webhooks'],
        ['GET', '/v1/keys'],
        ['POST', '/v1/keys'],
      ] as const) {
        await expectProblem(await as(key, method, path, method === 'POST' ? event : undefined), 'FORBIDDEN')
      }
    })

    it('with a stream prefix is told why it is refused, and what works', async () => {
      const stream = freshName()
      const key = await create({ scopes: ['read', 'manage'], streamPrefix: stream })
      const limit = `the API key can only use streams that begin with "${stream}"`
      const noWebhooks = /^an API key with a streamPrefix can't use this endpoint.*use a key without/
      for (const [method, path, detail] of [
        ['GET', '/v1/streams/other/events', new RegExp(`^${limit}$`)],
        ['GET', '/v1/streams', /pass that, or a longer prefix, as \?prefix=$/],
        ['GET', `/v1/webhooks?stream=${stream}`, noWebhooks],
        ['POST', '/v1/webhooks', noWebhooks],
      ] as const) {
        const answer = await as(key, method, path, method === 'POST' ? { stream } : undefined)
        expect(answer.status).toBe(403)
        expect(await expectProblem(answer, 'FORBIDDEN')).toMatchObject({
          detail: expect.stringMatching(detail),
          streamPrefix: stream,
        })
      }
    })

    it("that is bound to a tenant reads and publishes what is the tenant's, by numbers of its own", async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const key = await create({ scopes: ['publish', 'read', 'manage'], tenant, streams: [stream] })
      expect(key).toMatchObject({ tenant })
      const path = `/v1/streams/${stream}/events`
      const event = (data: number, of?: string) => ({ type: 'a', data, ...(of && { tenant: of }) })
      await expectJson(await api.call('POST', path, [event(1, 'other'), event(2, tenant), event(3)]), 201)
      const { offsets } = await expectJson<{ offsets: number[] }>(
        await as(key, 'POST', path, [event(4), event(5, tenant)]),
        201,
      )
      interface Page {
        events: { offset: number; data: number; tenant: string }[]
        next: number
        horizon: number
      }
      const page = await expectJson<Page>(await as(key, 'GET', path), 200)
      expect(page.events.map(({ data, tenant: of }) => [data, of])).toEqual([2, 4, 5].map((n) => [n, tenant]))
      expect(page.events.slice(1).map(({ offset }) => offset)).toEqual(offsets)
      expect([page.next, page.horizon]).toEqual([offsets[1], offsets[1]])
      const rest = await expectJson<Page>(await as(key, 'GET', `${path}?after=${offsets[0]}`), 200)
      expect(rest.events.map(({ data }) => data)).toEqual([5])
      const consumer = `/v1/streams/${stream}/consumers/c`
      await expectJson(await as(key, 'PUT', consumer, { offset: offsets[0] }), 200)
      await expectJson(await as(key, 'PUT', consumer, { offset: offsets[0], from: offsets[0] }), 200)
      const stale = await as(key, 'PUT', consumer, { offset: offsets[1], from: 0 })
      expect((await expectProblem(stale, 'CONFLICT')).detail).not.toMatch(/\d/)
      expect(await expectJson(await as(key, 'GET', `${consumer}/events`), 200)).toEqual({
        ...rest,
        after: offsets[0],
        missed: 0,
      })
      expect(await expectJson(await api.call('GET', consumer), 200)).toEqual({ offset: 0 })
      await expectProblem(await as(key, 'POST', path, event(6, 'other')), 'FORBIDDEN', 'tenant')
      await expectProblem(await as(key, 'GET', `${path}?tenant=other`), 'FORBIDDEN', 'tenant')
      await expectProblem(await as(key, 'GET', `${path}?after=${2 ** 50}`), 'OFFSET_AHEAD')
      for (const hidden of ['/v1/streams/millrace.webhooks/events', '/v1/tenants', '/v1/webhooks/wh_0']) {
        const { detail } = await expectProblem(await as(key, 'GET', hidden), 'NOT_FOUND')
        expect(detail).toBe('there is no such resource for this key, which is bound to a tenant')
      }
    })

    it('that is bound to a tenant manages the webhooks and keys of the tenant alone', async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const key = await create({ scopes: ['read', 'manage'], tenant, streams: [stream] })
      const input = { stream, url: 'https://example.com/' }
      const theirs = await expectJson<Created>(await api.call('POST', '/v1/webhooks', input), 201)
      const mine = await expectJson<Created>(await as(key, 'POST', '/v1/webhooks', input), 201)
      expect(mine).toMatchObject({ tenant })
      const list = await expectJson<{ webhooks: Created[] }>(await as(key, 'GET', '/v1/webhooks'), 200)
      expect(list.webhooks.map(({ id }) => id)).toEqual([mine.id])
      for (const id of [theirs.id, 'wh_00000000000000000000', 'x'])
        await expectProblem(await as(key, 'DELETE', `/v1/webhooks/${id}`), 'NOT_FOUND')
      await expectProblem(await as(key, 'POST', '/v1/webhooks', { ...input, tenant: 'other' }), 'FORBIDDEN')
      const another = await expectJson<Created>(
        await as(key, 'POST', '/v1/keys', { name: 'n', scopes: ['manage'] }),
        201,
      )
      expect(another).toMatchObject({ tenant })
      const listed = await expectJson<{ keys: Created[] }>(
        await api.call('GET', `/v1/keys?tenant=${tenant}`),
        200,
      )
      expect(listed.keys.map(({ id }) => id).toSorted()).toEqual([key.id, another.id].toSorted())
      expect((await as(key, 'DELETE', `/v1/keys/${another.id}`)).status).toBe(204)
      expect((await as(key, 'DELETE', `/v1/webhooks/${mine.id}`)).status).toBe(204)
    })

    it('that is bound to a tenant sees the event types of streams that the tenant uses, and of no others', async () => {
      const [stream, tenant] = [freshName(), freshName('tenant')]
      const path = `/v1/streams/${stream}/types`
      await expectJson(await api.call('PUT', `${path}/a`, {}), 200)
      const key = await create({ scopes: ['read', 'manage'], tenant, streams: [stream] })
      const { token } = await expectJson<{ token: string }>(
        await as(key, 'POST', '/v1/tokens', { stream }),
        201,
      )
      const typesSeen = async (): Promise<number[]> =>
        Promise.all(
          [key.key, token].map(async (one) => {
            const answer = await as({ id: '', key: one }, 'GET', path)
            return (await expectJson<{ types: object[] }>(answer, 200)).types.length
          }),
        )
      expect(await typesSeen()).toEqual([0, 0])
      await expectJson(await as(key, 'POST', '/v1/webhooks', { stream, url: 'https://example.com/' }), 201)
      expect(await typesSeen()).toEqual([1, 1])
    })

    it('gives away no more than it has', async () => {
      const manager = await create({ scopes: ['manage'] })
      await expectProblem(
        await as(manager, 'POST', '/v1/keys', { name: 'n', scopes: ['manage', 'publish'] }),
        'FORBIDDEN',
      )
      await expectJson(await as(manager, 'POST', '/v1/keys', { name: 'n', scopes: ['manage'] }), 201)
    })

    it.each([
      [{ scopes: ['read'], name: '' }, 'name'],
      [{ scopes: [] }, 'scopes'],
      [{ scopes: ['everything'] }, 'scopes'],
      [{ scopes: ['read'], streamPrefix: '' }, 'streamPrefix'],
      [{ scopes: ['read'], tenant: '' }, 'tenant'],
      [{ scopes: ['read'], tenant: null }, 'tenant'],
      [{ scopes: ['read'], tenantId: 'acme' }, 'tenantId'],
      [{ scopes: ['read'], tenant: 'acme' }, 'streams'],
      [{ scopes: ['read'], streams: ['a'] }, 'streams'],
      [{ scopes: ['read'], expires: 1 }, 'expires'],
    ])('is not made of %j', async (input, field) => {
      const problem = await expectProblem(
        await api.call('POST', '/v1/keys', { name: 'n', ...input }),
        'INVALID_INPUT',
      )
      expect(problem.field).toMatch(new RegExp(`^${field}`))
    })

    it('that was never made, or has not the form of one, opens nothing', async () => {
      for (const key of [`mr_key_${'0'.repeat(48)}`, 'mr_key_', "' or true --"]) {
        await expectProblem(await as({ id: '', key }, 'GET', '/v1/streams'), 'UNAUTHORIZED')
      }
    })
  })
}
