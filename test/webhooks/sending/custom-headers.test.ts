import { describe, expect, it } from 'vitest'
import {
  requestHeadersOf,
  validateCustomHeaders,
  validateHeaderPrefix,
} from '../../../src/webhooks/sending/custom-headers.ts'

const refused = (field: string) => expect.objectContaining({ code: 'INVALID_INPUT', details: { field } })

describe('validateCustomHeaders', () => {
  it('returns what may be set, with names in lower case', () => {
    const headers = { Authorization: 'Bearer x', 'User-Agent': 'shop/1', 'X-Empty': '', __proto__x: 'y' }
    expect(validateCustomHeaders(headers)).toEqual({
      authorization: 'Bearer x',
      'user-agent': 'shop/1',
      'x-empty': '',
      __proto__x: 'y',
    })
  })

  it.each([
    'host',
    'Host',
    'content-length',
    'Content-Type',
    'content-encoding',
    'accept-encoding',
    'connection',
    'keep-alive',
    'transfer-encoding',
    'te',
    'trailer',
    'upgrade',
    'http2-settings',
    'expect',
    'proxy-authorization',
    'Proxy-Connection',
    'webhook-id',
    'Webhook-Signature',
    'webhook-anything',
    'ce-id',
    'webhook_signature',
    'Transfer_Encoding',
    'webhook.id',
  ])('refuses to set %s', (name) => {
    expect(() => validateCustomHeaders({ [name]: 'x' })).toThrow(refused(`headers.${name.toLowerCase()}`))
  })

  it('only takes a content type that adds the charset, and names that one', () => {
    for (const value of ['application/json; charset=utf-8', 'application/json;charset=UTF-8'])
      expect(validateCustomHeaders({ 'Content-Type': value })).toEqual({ 'content-type': value })
    for (const value of [
      'text/plain; charset=utf-8',
      'application/json; charset=utf-16',
      'application/json; charset=utf-8\n',
    ])
      expect(() => validateCustomHeaders({ 'Content-Type': value })).toThrow(
        '"application/json; charset=utf-8"',
      )
  })

  it.each(['', 'a b', 'a:b', 'a\r\nb', ':path', 'é', 'a\u0000'])('refuses the name %j', (name) => {
    expect(() => validateCustomHeaders({ [name]: 'x' })).toThrow(refused('headers'))
  })

  it.each(['a\r\nb: c', 'a\nb', 'a\tb', 'a\u0000', 'a\u007f', 'é', '🦊', ' a', 'a ', 5, null])(
    'refuses the value %j',
    (value) => {
      expect(() => validateCustomHeaders({ 'x-a': value })).toThrow(refused('headers.x-a'))
    },
  )

  it('keeps a header whose name is a member of every object', () => {
    const headers = JSON.parse('{"__proto__": "x", "constructor": "y"}') as Record<string, unknown>
    expect(Object.entries(validateCustomHeaders(headers))).toEqual([
      ['__proto__', 'x'],
      ['constructor', 'y'],
    ])
  })

  it('refuses a name twice in different case', () => {
    expect(() => validateCustomHeaders({ 'X-A': '1', 'x-a': '2' })).toThrow(refused('headers'))
  })

  it('takes 32 headers and 4 KiB, and not one more', () => {
    const many = (count: number) =>
      Object.fromEntries(Array.from({ length: count }, (_, index) => [`x-${index}`, '']))
    expect(Object.keys(validateCustomHeaders(many(32)))).toHaveLength(32)
    expect(() => validateCustomHeaders(many(33))).toThrow(refused('headers'))
    const long = (length: number) => ({ 'x-a': 'v'.repeat(length) })
    const room = 4096 - 'x-a: \r\n'.length
    expect(validateCustomHeaders(long(room))['x-a']).toHaveLength(room)
    expect(() => validateCustomHeaders(long(room + 1))).toThrow(refused('headers'))
  })
})

describe('validateHeaderPrefix', () => {
  it('returns it in lower case', () => {
    expect(['Svix', 'x-acme'].map((prefix) => validateHeaderPrefix(prefix))).toEqual(['svix', 'x-acme'])
  })

  it.each(['', '-a', 'a-', 'a--b', 'a_b', 'a b', 'a:', 'é', 'webhook', 'ce', 'proxy', 'webhook-x'])(
    'refuses %j',
    (prefix) => {
      expect(() => validateHeaderPrefix(prefix)).toThrow(refused('headerPrefix'))
    },
  )

  it('refuses what would make a custom header twice, however it is written', () => {
    expect(() => validateHeaderPrefix('x-acme', { 'X_Acme.Id': '1' })).toThrow(refused('headerPrefix'))
    expect(validateHeaderPrefix('x-acme', { 'x-acme': '1' })).toBe('x-acme')
  })
})

it('an event brings no header that could be read as a signature, or as one of the webhook’s own', () => {
  const headers = { 'X-Note': 'a', svix_signature: 'v1,forged', 'webhook.id': 'forged', X_Own: 'other' }
  const webhook = { headers: { 'x-own': 'mine' }, headerPrefix: 'svix' }
  expect(requestHeadersOf(headers, webhook)).toEqual({ 'x-note': 'a' })
})
