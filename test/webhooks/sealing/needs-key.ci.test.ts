import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { reviewSecrets } from '../../../src/postgres/db/migrate/review/secrets.ts'
import { putSource } from '../../../src/webhooks/inbound/change-source.ts'
import { importWebhooks } from '../../../src/webhooks/registry/import-webhooks.ts'
import { generateSecret } from '../../../src/webhooks/signing/secrets.ts'
import { configureQueue } from '../../../src/work/queues/configure-queue.ts'
import { appWith } from '../../app/support/apps.ts'
import { run } from '../../cli/support/run.ts'
import { encryptionKey, unencrypted, withKey } from '../../support/encryption.ts'
import { createWorld, type World } from '../delivery/support/world.ts'

const policy = { allowInsecure: true }
const url = 'https://a.example/'
const source = { provider: 'github', secret: 'the secret of the source' } as const
const refusal = {
  code: 'INVALID_SETTING',
  message: expect.stringMatching(/^MILLRACE_ENCRYPTION_KEY is not set.*`openssl rand -hex 24`/),
}
let world: World

function storeWith(key: string, previous = ''): Millrace {
  vi.stubEnv('MILLRACE_ENCRYPTION_KEY', key)
  vi.stubEnv('MILLRACE_PREVIOUS_ENCRYPTION_KEYS', previous)
  return createMillrace({ db: world.db, webhooks: { targets: policy } })
}

const stored = async (): Promise<string[]> =>
  (
    await world.sql<{ text: string }>(`select sealed as text from millrace.webhook_secrets
      union all select unnest(array[sealed_auth, sealed_headers]) from millrace.webhooks
      union all select unnest(array[target_secret, target_auth]) from millrace.queues
      union all select sealed from millrace.sources order by 1`)
  ).flatMap(({ text }) => text ?? [])

beforeAll(async () => void (world = await createWorld()))
afterEach(async () => {
  vi.unstubAllEnvs()
  await world.sql('delete from millrace.webhooks; delete from millrace.queues; delete from millrace.sources')
})
afterAll(() => world.close())

it.each<[string, (store: Millrace, id: string) => Promise<unknown>]>([
  ['a webhook', ({ webhooks }) => webhooks.create({ stream: 'orders', url })],
  ['a rotation', ({ webhooks }, id) => webhooks.rotateSecret(id)],
  ['secret headers', ({ webhooks }, id) => webhooks.update(id, { secretHeaders: { 'x-key': 'k' } })],
  ['an authorization header', ({ webhooks }, id) => webhooks.update(id, { headers: { Authorization: 'k' } })],
  ['credentials in a URL', ({ webhooks }, id) => webhooks.update(id, { url: 'https://a:b@a.example/' })],
  ['an import', ({ webhooks }) => webhooks.import('orders', [{ id: 'e', url, tenant: 'acme' }])],
  ["a queue's target", (store) => store.queue('mails').configure({ target: { url } })],
  ['a source', ({ sources }) => sources.put('github', source)],
])('W25: %s needs a key, which the library reads from its variable', async (_, call) => {
  const { id } = await world.webhook()
  const before = await stored()
  await expect(call(storeWith(''), id)).rejects.toMatchObject(refusal)
  expect(await stored()).toEqual(before)
  await call(storeWith(encryptionKey), id)
  const after = await stored()
  expect(after.length).toBeGreaterThan(before.length)
  expect(after.filter((text) => !text.startsWith('v1.'))).toEqual([])
})

it('the library also reads the previous keys, and its option wins over the variable', async () => {
  const other = 'another key that is long enough'
  const { id, publicKey } = await world.webhook({ signature: 'v2a' })
  expect(await storeWith(other).webhooks.get(id)).not.toHaveProperty('publicKey')
  const given = createMillrace({ db: world.db, webhooks: { encryptionKey } })
  for (const { webhooks } of [given, storeWith(other, encryptionKey)])
    expect(await webhooks.get(id)).toMatchObject({ publicKey })
})

it('an app with only jobs needs no key, and logs no warning', async () => {
  const warn = vi.fn<() => void>()
  const log = { debug() {}, info() {}, warn, error: warn }
  const app = appWith({ DATABASE_URL: world.url, MILLRACE_ENCRYPTION_KEY: '' }, { log })
  const double = app.job('double', {}, ({ data }: { data: number }) => 2 * data)
  await app.start()
  expect(await double.result((await double.send(21)).id)).toBe(42)
  await expect(app.store.webhooks.create({ stream: 'orders', url })).rejects.toMatchObject(refusal)
  await app.close()
  expect(warn).not.toHaveBeenCalled()
})

describe('an installation with unencrypted secrets', () => {
  const endpoint = () => ({ id: 'e', url: world.receiver.url, tenant: 'acme', from: 'now' as const })
  let target: { url: string; secret: string }
  let id: string
  beforeEach(async () => {
    const rules = { sealer: unencrypted, policy }
    target = { url: 'https://ada:pass-word@a.example/', secret: (await generateSecret('v1')).secret }
    id = (await importWebhooks(world.db, { stream: 'orders', endpoints: [endpoint()] }, rules))[0]!.id!
    await configureQueue(world.db, 'mails', { target }, { rules })
    await putSource(world.db, 'github', source, unencrypted)
  })

  it('W25: delivers without a key, and can declare again what it has', async () => {
    const store = storeWith('')
    const before = await stored()
    expect(await store.webhooks.import('orders', [endpoint()])).toMatchObject([{ result: 'exists', id }])
    await store.webhooks.update(id, { description: 'Shop', secretHeaders: null })
    await store.sources.put('github', source)
    const mails = store.queue('mails')
    await mails.configure({ target })
    expect(await mails.configure({ target: { url: target.url, timeoutMs: 5_000 } })).not.toHaveProperty(
      'secret',
    )
    const { secret } = await generateSecret('v1')
    for (const changed of [{ secret }, { url: 'https://ada:other@a.example/' }])
      await expect(mails.configure({ target: { ...target, ...changed } })).rejects.toMatchObject(refusal)
    await expect(store.sources.put('github', { ...source, secret })).rejects.toMatchObject(refusal)
    expect(await stored()).toEqual(before)
    const delivery = world.start({ sealer: null })
    await world.publishFor(['acme'])
    await world.receiver.waitFor(1)
    await delivery.stop({ withinMs: 1_000 })
  })

  it('is told by `doctor` and `migrate` which they are, until it has run `reseal`', async () => {
    const guarded = await world.webhook()
    await world.sql(`update millrace.webhooks set headers = '{"cookie":"a=1"}' where id = $1`, [guarded.id])
    const env = { ...withKey, DATABASE_URL: world.url, MILLRACE_URL: world.receiver.url }
    const doctor = async () => /^. encryption.*/m.exec((await run(['doctor'], { env })).out)?.[0]
    const connection = { query: (text: string) => world.sql(text) }
    const review = () => reviewSecrets({ connection, schema: 'millrace' })
    const owners = `queue mails, source github, ${id}`
    expect(await review()).toEqual([expect.stringContaining(owners), expect.stringContaining(guarded.id)])
    const finding = await doctor()
    for (const words of ['queue mails, source github', id, guarded.id, '`millrace reseal`'])
      expect(finding).toContain(words)
    expect(await run(['reseal'], { env })).toMatchObject({ code: 0 })
    expect([await doctor(), await review()]).toEqual([undefined, []])
  })
})
