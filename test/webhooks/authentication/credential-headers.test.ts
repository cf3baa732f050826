import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { captureWebhooks, type DeliveredWebhook } from '../../../src/app/testing/capture-webhooks.ts'
import type { WebhookChange } from '../../../src/base/api/webhook.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { updateWebhook } from '../../../src/webhooks/registry/update-webhook.ts'
import { resealSecrets } from '../../../src/webhooks/sealing/reseal-secrets.ts'
import type { Sealer } from '../../../src/webhooks/sealing/seal.ts'
import { sealer } from '../../support/encryption.ts'
import { createWorld, type World } from '../delivery/support/world.ts'

const url = 'https://a.example/'
const credentials = { authorization: 'Bearer hush-token', cookie: 'id=hush-cookie' }
const team = { 'x-team': 'billing' }
const key = { 'x-key': 'hush-key' }
const sent: DeliveredWebhook[] = []
let world: World
let webhooks: Millrace['webhooks']

beforeAll(async () => {
  world = await createWorld()
  const sender = captureWebhooks(
    sent,
    ({ headers }) => new Response(JSON.stringify(headers), { status: 401 }),
  )
  webhooks = createMillrace({ db: world.db, webhooks: { sender } }).webhooks
})
afterEach(() => world.sql('delete from millrace.webhooks'))
afterAll(() => world.close())

/** The webhook's own headers in a request. */
async function sentBy(id: string): Promise<object> {
  await webhooks.test(id)
  const all = Object.entries(sent.pop()!.headers)
  return Object.fromEntries(all.filter(([name]) => /^(x-|authorization|cookie)/.test(name)))
}

const rows = async () => JSON.stringify(await world.sql('select w::text from millrace.webhooks w'))

async function given(secretHeaders: Record<string, string> = {}): Promise<string> {
  const headers = { ...team, Authorization: credentials.authorization, Cookie: credentials.cookie }
  const created = await webhooks.create({ stream: 'orders', url, headers, secretHeaders })
  expect(JSON.stringify(created) + (await rows())).not.toContain('hush')
  return created.id
}

async function unencrypted(secretHeaders: Record<string, string> = {}): Promise<string> {
  const { id } = await webhooks.create({ stream: 'orders', url, secretHeaders })
  const headers = JSON.stringify({ ...team, ...credentials })
  await world.sql('update millrace.webhooks set headers = $1 where id = $2', [headers, id])
  return id
}

async function resealed(secretHeaders: Record<string, string> = {}): Promise<string> {
  const id = await unencrypted(secretHeaders)
  expect(await resealSecrets(world.db, sealer)).toMatchObject({ resealed: 1, unreadable: [] })
  expect(await rows()).not.toContain('hush')
  return id
}

describe.each([
  ['that are given in `headers`', given],
  ['that are stored unencrypted', unencrypted],
  ['after `reseal`', resealed],
])('W25: authorization and cookie headers %s', (_, create) => {
  it('are sent, and never returned, also if the endpoint repeats them', async () => {
    const id = await create()
    const shown = { headers: team, secretHeaderNames: ['authorization', 'cookie'] }
    const results = [await webhooks.get(id), await webhooks.update(id, { description: 'Shop' })]
    expect(results).toMatchObject([shown, shown])
    const answer = await webhooks.test(id)
    expect(JSON.stringify(answer)).toContain('***')
    const others = [await webhooks.list(), await webhooks.history(id), await webhooks.attempts(id)]
    expect(JSON.stringify([results, answer, others])).not.toContain('hush')
    expect(await sentBy(id)).toEqual({ ...team, ...credentials })
  })

  it('survive a result that is written back, and other new headers', async () => {
    const id = await create()
    const history = await webhooks.history(id)
    await webhooks.update(id, { url, headers: (await webhooks.get(id)).headers })
    expect(await webhooks.history(id)).toEqual(history)
    expect(await sentBy(id)).toEqual({ ...team, ...credentials })
    await webhooks.update(id, { headers: { 'x-other': '1' } })
    expect(await sentBy(id)).toEqual({ 'x-other': '1', ...credentials })
    await webhooks.update(id, { headers: null })
    expect(await sentBy(id)).toEqual(credentials)
  })

  it('are replaced one at a time through `headers`, and all together through `secretHeaders`', async () => {
    const id = await create(key)
    await webhooks.update(id, { headers: { ...team, Authorization: 'Bearer hush-new' } })
    expect(await sentBy(id)).toEqual({ ...team, ...key, ...credentials, authorization: 'Bearer hush-new' })
    expect(await rows()).not.toContain('hush')
    const other = await create()
    await webhooks.update(other, { secretHeaders: null })
    expect(await sentBy(other)).toEqual(team)
    expect((await webhooks.history(other))[0]).toMatchObject({ fields: ['secretHeaders'] })
  })

  it("don't follow the webhook to another origin, unless they are given again", async () => {
    const id = await create()
    const move = (change: WebhookChange) => webhooks.update(id, { url: 'https://b.example/', ...change })
    for (const change of [{}, { headers: team }, { headers: { authorization: 'mine' } }])
      await expect(move(change)).rejects.toThrow('secretHeaders must be given again')
    await move({ headers: credentials })
    expect(await sentBy(id)).toEqual(credentials)
  })
})

it('a new authorization header undoes no change of secret headers that comes in between', async () => {
  const id = await given(key)
  const changes = [{ secretHeaders: { 'x-key': 'newer' } }]
  const seal: Sealer['seal'] = async (text, context) => {
    for (const change of changes.splice(0)) await webhooks.update(id, change)
    return sealer.seal(text, context)
  }
  const change = { headers: { authorization: 'new' } }
  await updateWebhook(world.db, id, change, { policy: {}, sealer: { ...sealer, seal } })
  expect(await sentBy(id)).toEqual({ 'x-key': 'newer', authorization: 'new' })
})
