import { sql } from 'drizzle-orm'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { slack } from '../../../src/webhooks/chat/formats.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { resealSecrets } from '../../../src/webhooks/sealing/reseal-secrets.ts'
import { createSealer } from '../../../src/webhooks/sealing/seal.ts'
import { hideUrl } from '../../../src/webhooks/sending/secret-url.ts'
import { call, useApps } from '../../app/support/apps.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { rowsWith } from '../../support/rows-with.ts'
import { stubDns } from '../../support/stub-network.ts'
import { slackToken } from './support/slack.ts'
import { encryptionKey } from '../../support/encryption.ts'

const apps = useApps()
const path = `/services/T1/B1/${slackToken}`
const dbOf = (app: App): Db => runtimeOf(app).open().db

interface Setup {
  app: App
  receiver: Receiver
  logs: unknown[]
  /** The input of a webhook. */
  input: { stream: string; format: string; url: string }
}

function declare(app: App, stream: string): App {
  app.stream(stream, { formats: { slack: slack({ made: () => 'made' }) } })
  return app
}

async function setUp(stream: string): Promise<Setup> {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  const logs: unknown[] = []
  const keep = (...line: unknown[]): void => void logs.push(line)
  const app = declare(apps.create({ log: { debug: keep, info: keep, warn: keep, error: keep } }), stream)
  await app.start()
  return { app, receiver, logs, input: { stream, format: 'slack', url: receiver.url + path } }
}

it('W12: no answer, row or log line has the URL, even if the endpoint repeats it', async () => {
  stubDns()
  const { app, receiver, logs, input } = await setUp('repeated')
  receiver.answer(({ path: asked }) => ({
    ...{ status: 302, headers: { location: `https://elsewhere.test${asked}` } },
    body: `Cannot POST ${encodeURIComponent(asked)}`,
  }))
  const withoutCode = apps.create()
  const created = await withoutCode.store.webhooks.create({ ...input, tenant: 'acme', maxAttempts: 1 })
  expect(created).toMatchObject({ url: `${receiver.url}/#hidden`, auth: null, ordering: 'stream' })
  await app.store.stream(input.stream).publish({ type: 'made', tenant: 'acme', data: null })
  const reports = app.store.stream('millrace.webhooks')
  await vi.waitFor(async () => expect((await reports.read()).events).toHaveLength(1), 30_000)
  const tested = await app.store.webhooks.test(created.id)
  expect(receiver.requests.map((request) => request.path)).toEqual([path, path])
  expect(tested).toMatchObject({ answer: 'Cannot POST %2F***', error: expect.stringContaining('.test/***') })
  const routes = ['', ...['', '/attempts', '/deliveries', '/failure'].map((end) => `/${created.id}${end}`)]
  const answers = await Promise.all(routes.map((route) => call(app, `/v1/webhooks${route}`)))
  expect(answers.map(({ status }) => status)).toEqual(routes.map(() => 200))
  const texts = await Promise.all(answers.map((answer) => answer.text()))
  expect(JSON.stringify([created, tested, texts, logs])).not.toContain(slackToken)
  expect(await rowsWith(dbOf(app), [slackToken])).toEqual([])
})

it("W12: an error of a runtime's fetch loses the URL", () => {
  const failure = {
    kind: 'error',
    reason: 'connect',
    message: `failed for url (https://a.test${path})`,
    durationMs: 0,
  } as const
  expect(hideUrl(failure, `https://a.test${path}`)).toMatchObject({
    message: 'failed for url (https://a.test/***)',
  })
})

it('W12: an update replaces the URL, and keeps it if it gets what is shown', async () => {
  const { app, receiver, input } = await setUp('updated')
  const { webhooks } = apps.create().store
  const { id, url, auth } = await webhooks.create(input)
  const lastPath = (): Promise<string> =>
    app.store.webhooks.test(id).then(() => receiver.requests.at(-1)!.path)
  expect(await webhooks.update(id, { url, auth: auth as null, description: 'a' })).toMatchObject({
    url,
    description: 'a',
  })
  expect(await lastPath()).toBe(path)
  expect(await webhooks.update(id, { url: `${input.url}2` })).toMatchObject({ url, auth: null })
  const basic = { type: 'basic', username: 'a', password: 'b' } as const
  await expect(webhooks.update(id, { auth: basic })).rejects.toThrow('do not apply to Slack and Discord')
  await expect(webhooks.create({ ...input, auth: basic })).rejects.toThrow(
    'do not apply to Slack and Discord',
  )
  await expect(webhooks.update(id, { url: 'https://other.test/#hidden' })).rejects.toThrow(
    'give the whole URL',
  )
  await expect(webhooks.create({ ...input, url })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  // as an earlier release changes it
  for (const change of [sql`url = ${input.url}::text`, sql`sealed_auth = null, credentials_origin = null`])
    await expect(
      runQuery(dbOf(app), sql`update millrace.webhooks set ${change} where id = ${id}::text`),
    ).rejects.toThrow()
  expect(await lastPath()).toBe(`${path}2`)
  expect(await rowsWith(dbOf(app), [slackToken])).toEqual([])
})

it('W12 W26: a receipt only has the origin, also of a former URL', async () => {
  const { app, receiver, input } = await setUp('received')
  const { webhooks } = app.store
  receiver.answer({ body: 'ok' })
  const { id } = await webhooks.create(input)
  const { offset } = await app.store.stream(input.stream).publish({ type: 'made', data: null })
  const urls = async (): Promise<string[]> =>
    (await webhooks.delivery(id, offset)).receipts.map(({ url }) => url)
  await expect.poll(urls, { timeout: 30_000 }).toEqual([`${receiver.url}/#hidden`])
  const other = await startReceiver()
  onTestFinished(() => other.close())
  await webhooks.update(id, { url: other.url + path })
  expect(await urls()).toEqual([`${receiver.url}/#hidden`])
  expect(await rowsWith(dbOf(app), [slackToken])).toEqual([])
})

it('W6, W12: the URL lasts through a new key, and is checked at each request', async () => {
  const { app, receiver, input } = await setUp('moved')
  const { id } = await app.store.webhooks.create({ ...input, tenant: 'moved' })
  await app.close()
  const current = 'a-new-key-for-these-tests-0123456789'
  await resealSecrets(dbOf(app), await createSealer({ current, previous: [encryptionKey] }))
  const webhooksWith = (env: object) =>
    declare(apps.create({}, { MILLRACE_ENCRYPTION_KEY: current, ...env }), 'moved').store.webhooks
  expect(await webhooksWith({}).test(id)).toMatchObject({ delivered: true })
  const guarded = webhooksWith({ MILLRACE_ALLOW_INSECURE_TARGETS: '0', MILLRACE_ALLOWED_TARGETS: '' })
  expect(await guarded.test(id)).toMatchObject({ error: expect.stringContaining('forbidden') })
  await expect(guarded.update(id, { url: input.url })).rejects.toMatchObject({ code: 'TARGET_FORBIDDEN' })
  expect(receiver.requests.map((request) => request.path)).toEqual([path])
})
