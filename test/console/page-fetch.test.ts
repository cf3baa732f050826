import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { pageFetch } from '../../console/src/parts/page-fetch.ts'

type Sent = [method: string, path: string, body?: object]

beforeEach(() => void vi.useFakeTimers())
afterEach(() => {
  // the page forgets its keys
  vi.runAllTimers()
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** Returns the request's idempotency key. */
async function press([method, path, body]: Sent, answer: number | 'lost'): Promise<string | null> {
  let key: string | null = null
  vi.stubGlobal('fetch', async (_: string, { headers }: RequestInit) => {
    key = new Headers(headers).get('idempotency-key')
    if (answer === 'lost') throw new TypeError('Failed to fetch')
    return new Response('{}', { status: answer })
  })
  await pageFetch(`/v1/${path}`, { method, body: JSON.stringify(body) }).catch(() => {})
  return key
}

const publish: Sent = ['POST', 'streams/s/events', { type: 'a', data: { dryRun: true } }]
const resend: Sent = ['POST', 'webhooks/a/seek', { offset: 0 }]
const test: Sent = ['POST', 'webhooks/a/test']

it.for([401, 408, 429, 503])('keeps the key of a lost answer after a %i', async (status) => {
  const key = await press(publish, 'lost')
  expect([await press(publish, status), await press(publish, 200)]).toEqual([key, key])
})

it.for([200, 409])('takes a new key after a %i', async (status) => {
  expect(await press(publish, status)).not.toBe(await press(publish, 200))
})

it('keeps a key for ten minutes after the last press', async () => {
  const key = await press(publish, 'lost')
  for (const isKept of [true, true, false]) {
    vi.advanceTimersByTime((isKept ? 9 : 10) * 60_000)
    expect((await press(publish, 'lost')) === key).toBe(isKept)
  }
})

it('never gets an earlier count for a dry run', async () => {
  expect(await press(['POST', 'webhooks/a/seek', { offset: 0, dryRun: true }], 'lost')).toBeNull()
})

it.for<[string, Sent, Sent, boolean]>([
  ['a resend that was stopped', resend, ['POST', 'webhooks/a/stop-resend'], false],
  ['a resend that was skipped', resend, ['POST', 'webhooks/a/seek', { offset: 9 }], false],
  ['a stop before another resend', ['POST', 'webhooks/a/stop-resend'], resend, false],
  ['a pause that was ended', ['POST', 'webhooks/a/pause'], ['POST', 'webhooks/a/resume'], false],
  ['a resume before a suspension', ['POST', 'tenants/a/resume'], ['POST', 'tenants/a/suspend'], false],
  ['a pause beside the resume of another', ['POST', 'webhooks/a/pause'], ['POST', 'webhooks/b/resume'], true],
  ['a test of a former URL', test, ['PATCH', 'webhooks/a', { url: 'https://b.test' }], false],
  [
    'an edit that was overwritten',
    ['PATCH', 'queues/q/messages/1', { data: 1 }],
    ['PATCH', 'queues/q/messages/1', { data: 2 }],
    false,
  ],
  ['a deletion that was undone', ['DELETE', 'tenants/a'], ['PUT', 'tenants/a', {}], false],
  ['a resend beside a dry run', resend, ['POST', 'webhooks/a/seek', { offset: 0, dryRun: true }], true],
  ['a resend beside a test', resend, test, true],
  ['a test beside the change of another', test, ['PATCH', 'webhooks/ab', {}], true],
  ['a publish beside another', publish, ['POST', 'streams/s/events', { type: 'b' }], true],
  ['a publish beside a new retention', publish, ['PATCH', 'streams/s', {}], true],
])('knows whether it repeats %s', async ([, lost, between, isRepeat]) => {
  const key = await press(lost, 'lost')
  await press(between, 200)
  expect((await press(lost, 200)) === key).toBe(isRepeat)
})
