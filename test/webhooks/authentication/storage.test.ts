import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import type { WebhookChange } from '../../../src/base/api/webhook.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { findTargets, type TargetQueue } from '../../../src/work/queues/push/find-targets.ts'
import { withTargetAuth } from '../../../src/work/queues/target-auth.ts'
import { captureWebhooks, type DeliveredWebhook } from '../../../src/app/testing/capture-webhooks.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { countUnreadable } from '../../../src/webhooks/sealing/readable-secrets.ts'
import { resealSecrets } from '../../../src/webhooks/sealing/reseal-secrets.ts'
import { createSealer } from '../../../src/webhooks/sealing/seal.ts'
import { readTarget } from '../../../src/webhooks/sending/targets/target-url.ts'
import { createWorld, type World } from '../delivery/support/world.ts'
import { oauth } from './support/oauth.ts'
import { unencrypted } from '../../support/encryption.ts'

const [key, newKey] = ['the first key of these tests', 'the second key of these tests']
const guarded = {
  stream: 'orders',
  url: 'https://a.example/',
  auth: oauth,
  secretHeaders: { 'x-key': 'an-api-key' },
}
const sent: DeliveredWebhook[] = []
const sender = captureWebhooks(sent)
let world: World
let store: Millrace
const storeWith = (encryptionKey: string): Millrace =>
  createMillrace({ db: world.db, webhooks: { encryptionKey, sender } })

beforeAll(async () => {
  world = await createWorld()
  store = storeWith(key)
})
afterEach(() => world.sql('delete from millrace.webhooks; delete from millrace.queues'))
afterAll(() => world.close())

async function authorizationOfQueue(current: string): Promise<string | undefined> {
  const [queue] = (await findTargets(world.db)) as TargetQueue[]
  const send = await withTargetAuth(sender, await createSealer({ current }), queue!)
  await send({ ...queue!, headers: {}, body: '1' })
  return sent.pop()!.headers.authorization
}

it.each([
  ['key', 'key', ''],
  [':pw', '', 'pw'],
  ['a@b:c:d@e', 'a@b', 'c:d@e'],
  ['%C3%BC:100%ü%2F', 'ü', '100%ü/'],
])('reads %s@ in a URL', (userinfo, username, password) => {
  expect(readTarget(`https://${userinfo}@a.example`, {})).toEqual({
    url: guarded.url,
    auth: { type: 'basic', username, password },
  })
})

it.each(['@', ':@'])('takes a URL with only %s as one without credentials', (empty) => {
  expect(readTarget(`https://${empty}a.example/@me`, {})).toEqual({ url: 'https://a.example/@me' })
  expect(readTarget(`https://${empty}a.example`, {})).toEqual({ url: guarded.url })
})

it.each<[string, object]>([
  ['url has an unclear password', { url: 'https://a:§@b.example/§@a.example' }],
  ['url has a colon', { url: 'https://a%3A:§@a.example' }],
  ['url has credentials that are not UTF-8', { url: 'https://a:§%ff@a.example' }],
  ['control characters', { url: 'https://a:§%0a@a.example' }],
  ['url points to an address', { url: 'https://a.example:§@[::1]' }],
  ['auth conflicts', { url: 'https://a:§@a.example', auth: oauth }],
  ['Authorization header', { auth: oauth, secretHeaders: { Authorization: '§' } }],
  ['auth.type must be one of basic, oauth2', { auth: { type: '§' } }],
  ['auth must be an object', { auth: '§' }],
  ['auth.clientSecret is required', { auth: { ...oauth, clientSecret: undefined } }],
  ['auth.clientId must not be empty', { auth: { ...oauth, clientId: '' } }],
  ['auth.tokenUrl points to an address', { auth: { ...oauth, tokenUrl: 'https://[::1]/' } }],
  ['auth.tokenUrl must not contain', { auth: { ...oauth, tokenUrl: 'https://a:§@a.example/' } }],
  ['secretHeaders.webhook-id cannot be set', { secretHeaders: { 'webhook-id': '§' } }],
])('says "%s", without the credentials', async (words, input) => {
  const error = await store.webhooks.create({ stream: 'orders', url: guarded.url, ...input }).catch(String)
  expect(error).toContain(words)
  expect(error).not.toContain('§')
})

it('keeps credentials encrypted, through a new key', async () => {
  const created = await store.webhooks.create({ ...guarded, tenant: 'acme' })
  const queue = await store.queue('jobs').configure({ target: { url: 'https://ada:pass-word@a.example/' } })
  const rows = await world.sql('select w::text, q::text from millrace.webhooks w, millrace.queues q')
  expect(JSON.stringify([created, queue, rows])).not.toMatch(/b:secret|an-api-key|pass-word/)
  const sealer = await createSealer({ current: newKey, previous: [key] })
  expect(await resealSecrets(world.db, sealer)).toEqual({ resealed: 5, current: 0, unreadable: [] })
  await storeWith(newKey).webhooks.test(created.id)
  expect(sent.pop()!.headers).toMatchObject({ authorization: 'Bearer test-token', ...guarded.secretHeaders })
  expect(await authorizationOfQueue(newKey)).toBe(`Basic ${btoa('ada:pass-word')}`)
  expect(await store.webhooks.test(created.id)).toMatchObject({
    error: expect.stringContaining('MILLRACE_ENCRYPTION_KEY'),
  })
})

it("doesn't let a webhook's credentials follow it to another origin", async () => {
  const { id, auth } = await store.webhooks.create(guarded)
  const update = (change: WebhookChange) => store.webhooks.update(id, change)
  expect(await update({ url: 'https://A.example:443/new' })).toMatchObject({
    auth,
    secretHeaderNames: ['x-key'],
  })
  for (const url of ['https://a.example:8443', 'https://a.example.b.example']) {
    await expect(update({ url })).rejects.toThrow('auth must be given again')
    await expect(update({ url, auth: null })).rejects.toThrow('secretHeaders must be given again')
    // as an earlier release does it
    await expect(world.sql('update millrace.webhooks set url = $1', [url])).rejects.toThrow(
      'credentials_origin',
    )
  }
  expect(await update({ url: 'https://a:b@b.example', secretHeaders: {} })).toMatchObject({
    auth: { type: 'basic' },
    secretHeaderNames: [],
  })
  await update({ auth: null })
  expect(await update({ url: guarded.url })).toMatchObject({ url: guarded.url, auth: null })
})

it("doesn't let a queue's credentials follow it to another origin", async () => {
  const setUrl = async (url: string) => (await store.queue('jobs').configure({ target: { url } })).target?.url
  expect(await setUrl('https://a:b@a.example')).toBe('https://***@a.example/')
  await expect(setUrl('https://***@b.example')).rejects.toThrow('in place of ***')
  await world.sql(`update millrace.queues set target_url = 'https://b.example/'`)
  expect(await authorizationOfQueue(key)).toBeUndefined()
  expect(await setUrl('https://b.example')).toBe('https://b.example/')
})

it.each([
  [
    `o_webhooks is not null as given from millrace.claim_webhooks_and_events(true, '{}', '{}', '{}', gen_random_uuid(), 1000, false, 5, 5, null, $1, '{}', 0, 0, '{}')`,
  ],
  [
    `o_ids <> '{}' as given from millrace.claim_backlog(gen_random_uuid(), 1000, 5, 30000, $1, array[''], '{}')`,
  ],
])('gives a webhook only to workers that have the key of its credentials (%#)', async (claim) => {
  const { id } = await createWebhook(
    world.db,
    { stream: 'orders', url: guarded.url },
    { sealer: unencrypted, policy: {} },
  )
  await store.webhooks.update(id, { auth: oauth })
  await world.sql(`update millrace.webhooks set due_at = now() - interval '1 hour'`)
  const { keyIds } = await createSealer({ current: key })
  expect(await countUnreadable(world.db, [])).toBe(1)
  for (const known of [[], keyIds])
    expect(await world.sql(`select ${claim}`, [known])).toEqual([{ given: known === keyIds }])
})
