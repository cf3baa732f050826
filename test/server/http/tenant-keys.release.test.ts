import fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import {
  createTenantWorld,
  requestsOfAgents,
  requestsOfAllRoutes,
  type TenantRequest,
  type TenantWorld,
} from './support/tenant-worlds.ts'

describe.each([
  ['a key that is bound to a tenant', 'key'],
  ["a link to a tenant's portal", 'portal'],
] as const)('%s', (_, by) => {
  /** One server that acme has for itself, and one that it shares with others: it must not be able to tell which is which. */
  let alone: TenantWorld
  let shared: TenantWorld
  let before: string[]

  beforeAll(async () => {
    alone = await createTenantWorld(false, by)
    shared = await createTenantWorld(true, by)
    before = await withoutNews(shared)
  })
  afterAll(() => Promise.all([alone.close(), shared.close()]))

  /** What others have, but for the events that they publish or miss meanwhile. Acme may call its own as others call theirs. */
  const withoutNews = async (world: TenantWorld): Promise<string[]> =>
    (await world.rowsOfOthers()).filter(
      (row) => !/^millrace\.(events|reader_states) /.test(row) && !row.includes('acme'),
    )

  async function expectTheSame(request: TenantRequest): Promise<void> {
    const here = await alone.ask(request)
    const there = await shared.ask(request)
    expect({ request, answer: there }).toEqual({ request, answer: here })
  }

  const publish = (...types: string[]): Promise<void> =>
    expectTheSame({
      method: 'POST',
      path: '/v1/streams/orders/events',
      body: types.map((type) => ({ type, data: 1 })),
    })

  const freshWebhooks = async (): Promise<void> => {
    await alone.freshWebhook()
    await shared.freshWebhook()
  }

  const trim = async (): Promise<void> => {
    await alone.trim()
    await shared.trim()
  }

  const requests = [...requestsOfAllRoutes(), ...requestsOfAgents()]

  const expectAllTheSame = async (wanted = requests): Promise<void> => {
    await freshWebhooks()
    for (const request of wanted) {
      if (JSON.stringify(request).includes('{own}')) await freshWebhooks()
      await expectTheSame(request)
      await shared.others()
    }
    expect(await withoutNews(shared)).toEqual(before)
  }

  it('is answered on every route as if there were nobody but its tenant, and changes nothing of others', async () => {
    await publish('a', 'b')
    await publish('strict')
    await expectAllTheSame()
  }, 120_000)

  it('learns nothing from what it does one after the other, whatever others do meanwhile', async () => {
    const numbers = fc.nat({ max: 40 }).map((at) => `{${at}}`)
    const query = fc.oneof(
      fc.constant(''),
      numbers.map((after) => `?after=${after}`),
      numbers.map((cursor) => `?cursor=${cursor}`),
      fc.constantFrom('?tenant=globex', '?tenant=acme', '?type=a', '?limit=1', '?limit=0'),
    )
    const anything = fc
      .tuple(fc.constantFrom(...requests.filter(({ path }) => /streams|webhooks|keys|mcp/.test(path))), query)
      .map(([request, more]) => ({ ...request, path: request.path + more }))
    const event = fc.record({ type: fc.constantFrom('a', 'b'), data: fc.nat() })
    const publishing = fc.record({
      method: fc.constant('POST'),
      path: fc.constantFrom('/v1/streams/orders/events', '/v1/streams/globex/events'),
      body: fc.oneof(event, fc.array(event, { minLength: 1, maxLength: 3 })),
      headers: fc.constantFrom<Record<string, string>>({}, { 'idempotency-key': 'taken' }),
    })
    const step = fc.oneof(publishing, { arbitrary: anything, weight: 8 }, fc.constant('trim' as const))
    const script = fc.array(step, { minLength: 5, maxLength: 25 })
    await fc.assert(
      fc.asyncProperty(script, async (steps) => {
        await freshWebhooks()
        for (const next of steps) {
          await (next === 'trim' ? trim() : expectTheSame(next))
          await shared.others()
        }
      }),
      // both servers keep what was done: a shorter script is another one
      { numRuns: 15, endOnFailure: true },
    )
    expect(await withoutNews(shared)).toEqual(before)
  }, 120_000)

  it('learns nothing of others when events are trimmed, or while its tenant is suspended', async () => {
    await freshWebhooks()
    await shared.others()
    await trim()
    for (const request of requestsOfAgents()) await expectTheSame(request)
    for (const world of [alone, shared]) await world.suspend()
    await expectAllTheSame(requests.filter(({ path }) => path.includes('/webhooks')))
  }, 120_000)
})
