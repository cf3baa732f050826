import { afterAll, beforeAll, expect, it } from 'vitest'
import { createMillrace } from '../../../src/millrace.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { useTargetTable } from '../../webhooks/support/target-table.ts'
import { expectJson, expectProblem, streamExists } from './suite/answers.ts'
import { conforming } from './suite/conformance.ts'
import { createApi, freshName, type HttpTarget } from './suite/target.ts'
import { appOn, rootKey } from './support/full-app.ts'

const { blocked, allowed } = useTargetTable()
let target: HttpTarget
const api = createApi(() => target)

const create = (url: string, stream = freshName()) => api.call('POST', '/v1/webhooks', { stream, url })
const pathOf = async (created: Response): Promise<string> =>
  `/v1/webhooks/${(await expectJson<{ id: string }>(created, 201)).id}`
const anyWebhook = async (): Promise<string> => pathOf(await create('https://other.example/'))
const read = async (path: string) => expectJson(await api.call('GET', path), 200)

beforeAll(async () => {
  const database = await createMigratedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  const app = await appOn(db)
  const close = () => db.close().then(() => database.drop())
  target = conforming({ fetch: async (request) => app.fetch(request), db, rootKey, close })
})
afterAll(() => target.close())

async function expectRefusal(answer: Response, field: string): Promise<void> {
  const { code } = (await answer.clone().json()) as { code: 'TARGET_FORBIDDEN' | 'INVALID_INPUT' }
  expect(['TARGET_FORBIDDEN', 'INVALID_INPUT']).toContain(code)
  await expectProblem(answer, code, field)
}

it.each(blocked)('W6: webhooks and queues refuse $url ($why)', async ({ url }) => {
  const stream = freshName()
  await expectRefusal(await create(url, stream), 'url')
  expect(await streamExists(api, stream)).toBe(false)
  await expectRefusal(await api.call('PATCH', await anyWebhook(), { url }), 'url')
  await expectRefusal(await api.call('PATCH', '/v1/queues/jobs', { target: { url } }), 'target.url')
})

it('names the settings for a forbidden address to an operator, but not to a customer', async () => {
  const input = { stream: freshName(), url: 'http://other.example/' }
  await create('https://other.example/', input.stream)
  expect(await (await create(input.url)).text()).toContain('MILLRACE_ALLOWED_TARGETS')
  const bound = { name: 'acme', scopes: ['read', 'manage'], tenant: 'acme', streams: [input.stream] }
  const { key } = await expectJson(await api.call('POST', '/v1/keys', bound), 201)
  const refusal = await createApi(() => ({ ...target, rootKey: key })).call('POST', '/v1/webhooks', input)
  expect(await refusal.clone().text()).not.toContain('MILLRACE_')
  await expectProblem(refusal, 'TARGET_FORBIDDEN', 'url')
})

it.each(allowed)('webhooks and queues take $url ($why)', async ({ url }) => {
  expect(await read(await pathOf(await create(url)))).toMatchObject({ url, state: 'active' })
  expect(await expectJson(await api.call('PATCH', await anyWebhook(), { url }), 200)).toMatchObject({ url })
  const queue = await api.call('PATCH', `/v1/queues/${freshName()}`, { target: { url } })
  expect(await expectJson(queue, 200)).toMatchObject({ target: { url } })
})

it("W6: by default, the library's queues take no address that the target guard forbids", async () => {
  const queue = createMillrace({ db: target.db }).queue('guarded')
  for (const url of ['http://example.com/', 'https://127.0.0.1/', 'https://localhost/', 'https://10.0.0.1/'])
    await expect(queue.configure({ target: { url } })).rejects.toMatchObject({
      code: 'TARGET_FORBIDDEN',
      details: { field: 'target.url' },
    })
})
