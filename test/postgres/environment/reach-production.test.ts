import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { copyDatabase, type TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { drainOnce, openFor } from './support/original.ts'
import { sealer } from '../../support/encryption.ts'

const ports = createSystemPorts()
const policy = { allowInsecure: true }
const rootKey = 'Root-key-0123456789'

function storeOn(database: TestDatabase, environment: string | null): Millrace {
  return createMillrace({ db: openFor(database, environment), webhooks: { targets: policy } })
}

function clientOf({ db }: Millrace, key: string = rootKey): Client {
  const app = createApp({ db, rootKey, ports, targetPolicy: policy, sealer })
  return createClient({ url: receiver.url, key, fetch: async (url, init) => app.request(url, init) })
}

async function portalToken(store: Millrace): Promise<string> {
  const { url } = await clientOf(store).createPortalLink({ tenant: 'acme', stream: 'orders' })
  return url.split('#token=')[1]!
}

/** Sends what the copy has for targets, and returns the paths that were called. */
async function drainCopy(): Promise<string[]> {
  const earlier = receiver.requests.length
  await drainOnce(copy.db)
  return receiver.requests.slice(earlier).map(({ path }) => path)
}

let receiver: Receiver
let original: TestDatabase
let copied: TestDatabase
let copy: Millrace
let productionToken: string
beforeAll(async () => {
  receiver = await startReceiver()
  original = await createMigratedDatabase()
  const store = storeOn(original, null)
  await store.queue('emails').configure({ target: { url: `${receiver.url}/production` } })
  await store.queue('stopped').configure({ target: { url: `${receiver.url}/stopped` }, paused: true })
  for (const name of ['emails', 'stopped', 'claimed']) await store.queue(name).send({ data: 1 })
  productionToken = await portalToken(store)
  await store.close()
})
beforeEach(async () => {
  copied = await copyDatabase(original.url)
  copy = storeOn(copied, 'preview')
})
afterEach(async () => {
  await copy.close()
  await copied.drop()
})
afterAll(async () => {
  await original.drop()
  await receiver.close()
})

it("W7: an adopted copy sends nothing to its original's targets, and keeps the messages", async () => {
  const { queuesPaused } = await adoptEnvironment(copy.db, {})
  expect(await drainCopy()).toEqual([])
  expect(queuesPaused).toBe(1)
  // what an app does each time it starts
  await copy.queue('emails').configure({ target: { url: `${receiver.url}/production` } })
  expect(await drainCopy()).toEqual([])
  await copy.queue('emails').configure({ target: { url: `${receiver.url}/preview` }, paused: false })
  expect(await drainCopy()).toEqual(['/preview'])
})

it.each(['keepWebhooks', 'keepIdentity'])('targets go on with %s', async (option) => {
  expect(await adoptEnvironment(copy.db, { [option]: true })).toMatchObject({ queuesPaused: 0 })
  expect(await drainCopy()).toEqual(['/production'])
})

it('W7: portal links work on one side only, although both have the same root key', async ({
  onTestFinished,
}) => {
  await adoptEnvironment(copy.db, {})
  const production = storeOn(original, null)
  onTestFinished(() => production.close())
  const previewToken = await portalToken(copy)
  const list = (store: Millrace, token: string): Promise<unknown> => clientOf(store, token).webhooks.list()
  await expect(list(production, previewToken)).rejects.toMatchObject({ status: 401 })
  await expect(list(copy, productionToken)).rejects.toMatchObject({ status: 401 })
  expect(await list(copy, previewToken)).toMatchObject({ webhooks: [] })
  expect(await list(production, productionToken)).toMatchObject({ webhooks: [] })
})
