// Two customers and the operator, through every call and route, with every way to get the tenant wrong.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { rootKey } from '../../app/support/apps.ts'
import { extent } from '../../support/extent.ts'
import { callCases, handlesOf, marksOfRuns, tenantlessCalls } from './support/calls.ts'
import { everything, forms, january, type Given, type Kind } from './support/cases.ts'
import { allRoutes, pathsOf, placeOfTenant, requestOf, routeCases } from './support/routes.ts'
import { mark, marksIn, openShop, type Shop } from './support/shop.ts'

let shop: Shop
beforeAll(async () => {
  shop = await openShop()
})
afterAll(() => shop.close())

/** The keys, tokens and links that were meant for acme, by where they came from. */
const credentials = new Map<string, string>()

function keepCredential(origin: string, result: unknown): void {
  const [credential] = /mr_(?:key|token|run)_[\w.-]{30,}/.exec(JSON.stringify(result) ?? '') ?? []
  if (credential !== undefined) credentials.set(origin, credential)
}

function callsOf(handle: object, path: string): string[] {
  return Object.entries(handle).flatMap(([name, member]) => {
    if (typeof member === 'function') return [`${path}.${name}`]
    return typeof member === 'object' && member !== null ? callsOf(member, `${path}.${name}`) : []
  })
}

it('H8: every call has a case, or is listed as taking no tenant', () => {
  const calls = Object.entries(handlesOf(shop)).flatMap(([name, handle]) => callsOf(handle, name))
  expect(calls.toSorted()).toEqual([...Object.keys(callCases), ...tenantlessCalls].toSorted())
})

it('H8: every route that takes a tenant has a case', () => {
  const taking = allRoutes.map(([name]) => name).filter((name) => placeOfTenant(name) !== undefined)
  expect(taking.toSorted()).toEqual(Object.keys(routeCases).toSorted())
})

type Outcome = { refused: string } | { result: unknown }

/** @param isText whether null and undefined arrive as the names of tenants, which have nothing */
async function expectIsolation(
  name: string,
  kind: Kind,
  call: (given: Given) => Promise<Outcome>,
  isText = false,
) {
  const waiting = await shop.sendWaiting()
  const before = await shop.stateOfOthers()
  for (const [form, fields] of Object.entries(forms)) {
    // JSON drops an undefined field, and a path that ends before its tenant is that of the list
    const isDropped = form === 'undefined' && name in routeCases && !isText
    const isList = form === 'empty' && name === 'GET /v1/tenants/:tenant'
    const isLeftOut = form === 'missing' || isDropped
    if (isList || (kind === 'narrows' && isLeftOut)) continue
    const outcome = await call({ fields, waiting, data: mark(form === 'right' ? 'acme' : 'operator') })
    const marks = 'result' in outcome ? marksIn(outcome.result) : []
    if ('result' in outcome) keepCredential(`${name}, ${form}`, outcome.result)
    const check = (value: unknown) => expect.soft(value, `${form}: ${JSON.stringify(outcome).slice(0, 300)}`)
    if (form === 'right') {
      check(outcome).toHaveProperty('result')
      check(marks).not.toContain('globex')
      if (kind === 'reads') check(marks).toContain('acme')
    } else if (kind === 'reads' && isLeftOut) check(marks).toEqual(expect.arrayContaining(['acme', 'globex']))
    else if (isText && kind !== 'grants') check(marks).toEqual([])
    else if (kind !== 'labels') check(outcome).toHaveProperty('refused')
    check(await shop.stateOfOthers()).toEqual(before)
  }
}

describe('H8 Q15: the operator', () => {
  it.each(Object.entries(callCases))('calls %s', (name, [kind, call]) =>
    expectIsolation(name, kind, async (given) => {
      try {
        return { result: (await call(shop, given)) ?? null }
      } catch (error) {
        if (!['INVALID_INPUT', 'INVALID_NAME', 'CONFLICT'].includes(error.code)) throw error
        return { refused: error.message }
      }
    }),
  )

  it.each(Object.entries(routeCases))('requests %s', (name, [kind]) =>
    expectIsolation(
      name,
      kind,
      async (given) => {
        const { status, text } = await shop.request(rootKey, ...requestOf(name, shop, given))
        expect(status).toBeLessThan(500)
        if (status >= 400 || text.includes('"result":"failed"')) return { refused: text }
        return { result: name === 'GET /v1/runs' ? marksOfRuns(JSON.parse(text)) : text }
      },
      placeOfTenant(name) !== 'body',
    ),
  )
})

/** Asks for everybody's data on every route, and returns whose marks came back. */
async function readEverything(credential: string): Promise<string[]> {
  const texts = []
  for (const [name] of allRoutes.filter(
    ([name]) => name.startsWith('GET /v1/') && !name.includes('/channels/'),
  ))
    for (const path of pathsOf(name.slice('GET '.length), shop, true))
      texts.push(
        (await shop.request(credential, 'GET', /\/(events|run)$/.test(path) ? `${path}?after=0` : path)).text,
      )
  for (const stream of ['orders', 'internal'])
    for (const tool of ['read_events', 'search_events']) {
      const params = { name: tool, arguments: { stream } }
      texts.push(
        (
          await shop.request(credential, 'POST', '/mcp', {
            jsonrpc: '2.0',
            id: 1,
            method: 'tools/call',
            params,
          })
        ).text,
      )
    }
  return marksIn(texts)
}

const keyWith = (limits: object) => async () =>
  (await shop.store.keys.create({ name: 'a key', tenant: 'acme', scopes: everything, ...limits })).key
const linkWith = (options: object) => async () =>
  (await shop.app.portalLink('acme', { stream: 'orders', ...options })).url.split('#token=')[1]!

describe.each<[string, () => Promise<string>]>([
  ['a key with streams', keyWith({ streams: ['orders'] })],
  ['a key with a prefix', keyWith({ streamPrefix: 'ord' })],
  ['a token', async () => (await shop.orders.token({ tenant: 'acme' })).token],
  ["a run's token", async () => (await shop.report.token({ ...january, tenant: 'acme' })).token],
  ['a link', linkWith({})],
  ['a read-only link', linkWith({ readOnly: true })],
  ['a link with types', linkWith({ types: ['paid'] })],
])('H6: acme, with %s', (kind, create) => {
  let credential: string
  beforeAll(async () => {
    credential = await create()
  })

  it('reads its own data, and nothing else', async () => {
    expect(await readEverything(credential)).toEqual(['acme'])
  })

  it("gets nothing of the others' by naming another tenant, or none", async () => {
    const waiting = await shop.sendWaiting()
    const before = await shop.stateOfOthers()
    const foreign = { tenant: 'globex' }
    // a key reaches the most routes, so the short form tries the malformed tenants with that
    const few = kind === 'a key with streams' ? forms : { missing: forms.missing }
    for (const name of Object.keys(routeCases))
      for (const [form, fields] of Object.entries({ ...extent(few, forms), foreign }))
        for (const stream of ['orders', 'internal']) {
          const request = requestOf(name, shop, { fields, waiting, data: mark('acme') }, stream)
          const { text } = await shop.request(credential, ...request)
          expect
            .soft(['acme'], `${request.slice(0, 2).join(' ')}`)
            .toEqual(expect.arrayContaining(marksIn(text)))
          keepCredential(`${name} by ${kind}, ${form}, ${stream}`, text)
        }
    expect(await shop.stateOfOthers()).toEqual(before)
  })

  it("changes nothing of the others', on any route", async () => {
    const before = await shop.stateOfOthers()
    for (const [name, { callers }] of allRoutes) {
      const [method, pattern] = name.split(' ') as [string, string]
      if (method === 'GET' || typeof callers === 'string') continue
      for (const path of pathsOf(pattern, shop, false)) {
        const { status, text } = await shop.request(credential, method, path, {})
        expect
          .soft(path === pattern ? [400, 403, 404] : [403, 404], `${method} ${path}: ${text}`)
          .toContain(status)
      }
    }
    expect(await shop.stateOfOthers()).toEqual(before)
  })
})

describe('after all that', () => {
  it("no key, token or link that was meant for acme shows another's data", async () => {
    expect(credentials.size).toBeGreaterThan(10)
    const paths = ['orders', 'internal'].map((stream) => `/v1/streams/${stream}/events?after=0`)
    for (const [origin, credential] of credentials) {
      const texts = []
      for (const path of [...paths, '/v1/webhooks?limit=100', '/v1/run?after=0'])
        texts.push((await shop.request(credential, 'GET', path)).text)
      expect.soft(marksIn(texts), origin).toEqual(['acme'])
    }
  })

  it("each webhook gets its own customer's events, and no others", async () => {
    await shop.publishForAll('last')
    const paths = await shop.pathsForAllTypes()
    expect(paths.length).toBeGreaterThan(10)
    const hasLast = (path: string): boolean =>
      shop.receiver.requests.some((request) => request.path === path && request.body.includes('"last"'))
    await expect.poll(() => paths.filter((path) => !hasLast(path))).toEqual([])
    for (const { path, body } of shop.receiver.requests)
      expect.soft(marksIn(String(body)), path).toEqual([path.split('/')[1]])
  })
})
