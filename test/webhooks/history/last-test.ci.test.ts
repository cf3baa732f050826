import { afterAll, beforeAll, expect, it } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { slack } from '../../../src/webhooks/chat/formats.ts'
import { appWith, rootKey } from '../../app/support/apps.ts'
import { withKey } from '../../support/encryption.ts'
import { createGate } from '../../support/receiver.ts'
import { createWorld, type World } from '../delivery/support/world.ts'

let world: World
let app: ReturnType<typeof appWith>
let url: string
const stream = 'orders'
const tenant = 'acme'

beforeAll(async () => {
  world = await createWorld()
  url = `${world.receiver.url}/hush`
})
afterAll(() => world.close())

function start(): (typeof app)['store']['webhooks'] {
  const env = { MILLRACE_ROOT_KEY: rootKey, ...withKey, MILLRACE_ALLOW_INSECURE_TARGETS: '1' }
  app = appWith({ DATABASE_URL: world.url, ...env })
  const broken = (): never => {
    throw new Error('hush')
  }
  app.stream(stream, { formats: { slack: slack({}), broken } })
  return app.store.webhooks
}

function clientOf(key: string): Client {
  const fetch = async (input: RequestInfo | URL, init?: RequestInit): Promise<Response> =>
    app.fetch(new Request(input, init))
  return createClient({ url: 'http://app.test/millrace', key, fetch })
}

async function portal(): Promise<Client> {
  const link = await clientOf(rootKey).createPortalLink({ tenant, stream })
  return clientOf(/mr_token_[\w.-]+/.exec(link.url)![0])
}

it('a webhook shows its last test to everybody, without the body of the response', async () => {
  const webhooks = start()
  const { id, lastTest } = await webhooks.create({ stream, tenant, url })
  expect(lastTest).toBeNull()
  const customer = await portal()
  for (const [caller, status] of [
    [webhooks, 500],
    [customer.webhooks, 204],
  ] as const) {
    world.receiver.answerNext({ status, body: 'hush' })
    const { durationMs } = await caller.test(id)
    const expected = {
      at: expect.stringMatching(/^\d{4}-.*Z$/),
      delivered: status === 204,
      durationMs,
      status,
    }
    expect((await webhooks.get(id)).lastTest).toEqual(expected)
    expect((await customer.webhooks.list()).webhooks.map((one) => one.lastTest)).toEqual([expected])
  }
  world.receiver.answerNext({ status: 302, headers: { location: `/${'a'.repeat(400)}` } })
  const { error } = await webhooks.test(id)
  await webhooks.challenge(id)
  expect((await webhooks.get(id)).lastTest).toMatchObject({ status: 302, error: error!.slice(0, 300) })
})

it("an operator's test shows a customer nothing of a format's error", async () => {
  const webhooks = start()
  const { id } = await webhooks.create({ stream, tenant, url, format: 'broken' })
  expect(await webhooks.test(id)).toMatchObject({ formatError: expect.stringContaining('hush') })
  const { lastTest } = await (await portal()).webhooks.get(id)
  expect(lastTest).toMatchObject({ delivered: false })
  expect(JSON.stringify(lastTest)).not.toContain('hush')
})

it.for(['standard', 'slack'])('a test of a former URL is never shown, with the format %s', async (format) => {
  const webhooks = start()
  const { id, url: shown } = await webhooks.create({ stream, tenant, url, format })
  await webhooks.test(id)
  expect((await webhooks.update(id, { url: shown, description: 'same URL' })).lastTest).not.toBeNull()
  const gate = createGate()
  world.receiver.answerNext({ status: 500, until: gate.opened })
  const count = world.receiver.requests.length
  const slow = webhooks.test(id)
  await world.receiver.waitFor(count + 1)
  expect((await webhooks.update(id, { url: `${url}/2` })).lastTest).toBeNull()
  await webhooks.test(id)
  gate.open()
  await slow
  expect((await webhooks.get(id)).lastTest).toMatchObject({ delivered: true })
})

it('an aborted test is not stored, and a locked webhook can still be tested', async () => {
  const webhooks = start()
  const { id } = await webhooks.create({ stream, tenant, url })
  const [gate, abort] = [createGate(), new AbortController()]
  world.receiver.answerNext({ until: gate.opened })
  const count = world.receiver.requests.length
  const aborted = webhooks.test(id, { signal: abort.signal })
  await world.receiver.waitFor(count + 1)
  abort.abort()
  await aborted
  gate.open()
  const other = await world.transaction(`select from millrace.webhooks where id = '${id}' for update`)
  expect(await webhooks.test(id)).toMatchObject({ delivered: true })
  await other.query('rollback')
  expect((await webhooks.get(id)).lastTest).toBeNull()
})
