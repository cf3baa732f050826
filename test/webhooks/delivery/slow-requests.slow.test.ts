import { expect, it } from 'vitest'
import type { WebhookChange } from '../../../src/base/api/webhook.ts'
import { urlOf } from '../../runtime/edge/support/driven-endpoints.ts'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { serverlessAppWays, startedApps } from '../../runtime/edge/support/ways.ts'

const start = usePlatform()

/** Each field, and whether its change aborts a request. */
const fields: { [Name in keyof WebhookChange]-?: [WebhookChange[Name], boolean] } = {
  url: [`${urlOf('url')}?moved`, true],
  auth: [{ type: 'basic', username: 'shop', password: 'a-password' }, true],
  secretHeaders: [{ 'x-key': 'a-secret-value' }, true],
  headers: [{ 'x-shop': 'one' }, true],
  eventHeaders: [true, true],
  headerPrefix: ['svix', true],
  types: [['made'], false],
  filter: [{ key: ['k'] }, false],
  maxAttempts: [3, false],
  scheduleMs: [[0, 1000], false],
  jitterPercent: [5, false],
  giveUpOn: [[413], false],
  logAnswers: [true, false],
  disableAfterMs: [null, false],
  timeoutMs: [20_000, false],
  rateLimit: [5, false],
  description: ['Orders', false],
  metadata: [{ plan: 'pro' }, false],
  allTenants: [true, false],
}
const unchanged = { url: urlOf('form'), headers: {}, auth: null, secretHeaders: null, headerPrefix: null }
const cases: [name: string, changes: WebhookChange[], aborts: boolean][] = [
  ...Object.entries(fields).map(([name, [value, aborts]]): (typeof cases)[0] => [
    name,
    [{ [name]: value }],
    aborts,
  ]),
  ['form', [{ ...unchanged, eventHeaders: false, types: ['made'] }], false],
  ['twice', [{ types: ['made'] }, { rateLimit: 5 }], false],
  ['both', [{ types: ['made'] }, { headerPrefix: 'svix' }, { rateLimit: 5 }], true],
]

it.each<[string, PlatformOptions]>([
  ['a forwarder', { forwarders: 1 }],
  ['started apps', startedApps],
  ...serverlessAppWays,
])('W1: with %s, only a change of the request itself aborts a slow one', async (_, options) => {
  const platform = await start(options)
  const ids = new Map<string, string>()
  for (const [name] of cases) ids.set(name.toLowerCase(), (await platform.webhook(name.toLowerCase())).id)
  platform.endpoints.answer = () => ({ status: 200, afterMs: 14_000 })
  await platform.publish([{ data: 0, key: 'k' }])
  await platform.untilArrived(cases.length)
  for (const [name, changes] of cases)
    for (const change of changes) await platform.store.webhooks.update(ids.get(name.toLowerCase())!, change)
  await platform.publish([{ data: 1, key: 'k' }])
  await platform.advance(120_000)
  const arrivedAt = (name: string): string[] =>
    platform.endpoints
      .at(name.toLowerCase())
      .map(({ data, cutAt }) => `${data}${cutAt === null ? '' : ' aborted'}`)
  expect(cases.map(([name]) => [name, arrivedAt(name)])).toEqual(
    cases.map(([name, , aborts]) => [name, aborts ? ['0 aborted', '0', '1'] : ['0', '1']]),
  )
})

it('W1: a rotation aborts a slow request, but the end of its overlap does not', async () => {
  const platform = await start({ forwarders: 1 })
  const { id } = await platform.webhook('shop')
  platform.endpoints.answer = () => ({ status: 200, afterMs: 14_000 })
  await platform.publish([{ data: 0 }])
  await platform.untilArrived(1)
  await platform.time.finish(platform.store.webhooks.rotateSecret(id, { overlapMs: 8_000 }))
  await platform.advance(60_000)
  expect(platform.endpoints.arrivals.map(({ cutAt }) => cutAt !== null)).toEqual([true, false])
})
