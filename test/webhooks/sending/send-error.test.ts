import { describe, expect, it } from 'vitest'
import { reasonOf, toSendFailure } from '../../../src/webhooks/sending/send-error.ts'

const withCode = (code: string, cause?: unknown) => Object.assign(new Error('x', { cause }), { code })

describe('reasonOf', () => {
  it.each([
    ['DEPTH_ZERO_SELF_SIGNED_CERT', 'tls'],
    ['CERT_HAS_EXPIRED', 'tls'],
    ['ERR_TLS_CERT_ALTNAME_INVALID', 'tls'],
    ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'tls'],
    ['UND_ERR_CONNECT_TIMEOUT', 'timeout'],
    ['EHOSTUNREACH', 'connect'],
    ['EAI_AGAIN', 'dns'],
    ['UND_ERR_HEADERS_OVERFLOW', 'protocol'],
    ['EWHATEVER', 'connect'],
  ])('calls %s a failure of %s, under a cause too', (code, reason) => {
    expect(reasonOf(withCode(code))).toBe(reason)
    expect(reasonOf(new TypeError('fetch failed', { cause: withCode(code) }))).toBe(reason)
  })

  it('ends on causes in a circle', () => {
    const error: Error = new Error('x')
    error.cause = error
    expect(reasonOf(error)).toBe('connect')
  })
})

it.each([
  ['EHOSTUNREACH', 'reset'],
  ['DNS_FAILED', 'reset'],
  ['EWHATEVER', 'reset'],
  ['ERR_SSL_DECRYPTION_FAILED_OR_BAD_RECORD_MAC', 'reset'],
  ['ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED', 'tls'],
  ['ETIMEDOUT', 'timeout'],
])('%s after the request was written is a failure of %s', (code, reason) => {
  expect(toSendFailure(withCode(code), null, 1_000, 1, true)).toMatchObject({ reason })
})
