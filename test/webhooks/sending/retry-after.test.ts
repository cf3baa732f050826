import { describe, expect, it } from 'vitest'
import { parseRetryAfter } from '../../../src/webhooks/sending/retry-after.ts'
import vectors from '../../support/vectors/retry-after.json' with { type: 'json' }

const now = new Date(vectors.now)

describe('parseRetryAfter', () => {
  it.each(vectors.cases)('reads $value as $seconds', ({ value, seconds }) => {
    expect(parseRetryAfter(value, now)).toBe(seconds)
  })

  it.each([
    ['59.734', 60],
    ['0.493', 1],
    ['2.0', 2],
    ['30s', 30],
    ['370ms', 1],
    ['2000ms', 2],
    ['5m', 300],
    ['2m59.56s', 180],
    ['1h0m0s', 3600],
    ['48h', 86_400],
  ])('reads the duration %j as %i seconds', (value, seconds) => {
    expect(parseRetryAfter(value, now)).toBe(seconds)
  })

  it.each([
    '1768478460',
    '1768478459.25',
    '1768478460000',
    '2026-01-15T12:00:59.500Z',
    '2026-01-15T17:31:00+05:30',
    '2026-01-14T23:01:00-13:00',
    '2026-01-15T15:01:00+03',
    'Thu, 15 Jan 2026 12:01:00 UTC',
    'Thu, 15 Jan 2026 08:31:00 -0330',
    'Thu, 15 Jan 2026 15:01:00 +03',
    '15 Jan 2026 12:01:00 GMT',
  ])('reads the time %j as a minute from now', (value) => {
    expect(parseRetryAfter(value, now)).toBe(60)
  })

  it('reads a day with one digit', () => {
    expect(parseRetryAfter('Wed, 4 Feb 2026 12:01:00 GMT', new Date('2026-02-04T12:00:00Z'))).toBe(60)
  })

  it('holds a Unix time between now and a day from now', () => {
    for (const past of ['1768478399', '1768478399000']) expect(parseRetryAfter(past, now)).toBe(0)
    for (const far of ['2147483647', '9'.repeat(400)]) expect(parseRetryAfter(far, now)).toBe(86_400)
  })

  it.each([
    '120, 60',
    '0,120',
    'soon, 120',
    'Thu, 15 Jan 2026 12:01:00 GMT, 120',
    'Thu, 15 Jan 2026 12:01:00 GMT, Thursday, 15-Jan-26 12:02:00 GMT',
  ])('takes the longest delay of the repeated header %j', (value) => {
    expect(parseRetryAfter(value, now)).toBe(120)
  })

  it('ignores a missing header', () => {
    expect(parseRetryAfter(null, now)).toBeNull()
  })

  it('rounds up, so that the time asked for is never undercut', () => {
    const justAfter = new Date(now.getTime() + 1)
    expect(parseRetryAfter('Thu, 15 Jan 2026 12:00:02 GMT', justAfter)).toBe(2)
  })

  it('takes a two-digit year over 50 years ahead for the last century', () => {
    expect(parseRetryAfter('Friday, 15-Jan-99 12:00:00 GMT', now)).toBe(0)
    expect(parseRetryAfter('Tuesday, 15-Jan-30 12:00:00 GMT', now)).toBe(86_400)
  })

  it.each([
    'Fri, 30 Feb 2026 12:00:00 GMT',
    'Thu, 15 Jan 2026 24:00:00 GMT',
    'Thu, 15 Jan 2026 12:60:00 GMT',
    'Thu, 15 Foo 2026 12:00:00 GMT',
    'Thu, 15 Jan 2026 12:01:00 CET',
    'Thu, 15 Jan 2026 12:01:00',
    '2026-01-15T12:01:00',
    '2026-02-30T12:01:00Z',
    '2026-13-15T12:01:00Z',
    '2026-00-15T12:01:00Z',
    '2026-01-15T12:01:00+25:00',
    '-0.5',
    '-1s',
    '1.2.3',
    '30s1m',
    'ms',
    'NaN',
    'Infinity',
    ',',
    '１２',
    '+5',
  ])('ignores %j', (value) => {
    expect(parseRetryAfter(value, now)).toBeNull()
  })

  it('reads the day of an asctime date with its leading space', () => {
    expect(parseRetryAfter('Sun Feb  1 12:00:00 2026', now)).toBe(86_400)
    expect(parseRetryAfter('Thu Jan  1 12:00:00 2026', now)).toBe(0)
  })
})
