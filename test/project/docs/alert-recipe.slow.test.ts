import { expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { slack } from '../../../src/webhooks/chat/formats.ts'
import { rootKey, useApps } from '../../app/support/apps.ts'
import { startReceiver } from '../../support/receiver.ts'
import { recipeOf } from './support/run-recipe.ts'
import { guide, runCurl, startForwarderFile } from './support/webhook-guides.ts'
import { withKey } from '../../support/encryption.ts'

const apps = useApps()

it("the guide's alerts reach the operator, and a customer can't read, change or delete their webhook", async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  receiver.answer(({ path }) => ({ status: path === '/customer.example/hooks' ? 410 : 200 }))
  const { url } = await startForwarderFile({
    DATABASE_URL: apps.url(),
    MILLRACE_ROOT_KEY: rootKey,
    ...withKey,
  })
  const samples = [
    recipeOf(guide, '/v1/keys').replace('http://127.0.0.1:8787', url),
    recipeOf(guide, 'ops.example'),
    recipeOf('reference/portal.md', '/v1/keys'),
  ]
  const printed = await runCurl(samples.join('\n'), { MILLRACE_ROOT_KEY: rootKey, RECEIVER: receiver.url })
  const [endpoint, alerts, customerKey] = printed
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  const operator = createClient({ url, key: rootKey })
  const link = await operator.createPortalLink({ stream: 'events', tenant: 'org_123' })

  for (const key of [customerKey.key, link.url.split('#token=')[1]]) {
    const { webhooks } = createClient({ url, key })
    expect((await webhooks.list()).webhooks.map(({ id }) => id)).toEqual([endpoint.id])
    for (const request of [
      () => webhooks.get(alerts.id),
      () => webhooks.update(alerts.id, { url: `${receiver.url}/elsewhere` }),
      () => webhooks.delete(alerts.id),
    ])
      await expect(request()).rejects.toMatchObject({ code: 'NOT_FOUND' })
  }

  await operator.stream('events').publish({ type: 'invoice.paid', tenant: 'org_123', data: { id: 7 } })
  const [, alert] = await receiver.waitFor(2)
  expect(alert!.path).toBe('/ops.example/alerts')
  expect(JSON.parse(String(alert!.body))).toMatchObject({
    type: 'webhook.disabled',
    tenant: 'org_123',
    data: { webhookId: endpoint.id },
  })
})

it("W12: an alert has its endpoint's URL without secrets, and is erased with the customer", async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  receiver.answer({ status: 410 })
  const app = apps.create()
  const chats = app.stream('chats', { formats: { slack: slack({ ping: () => 'ping' }) } })
  const { webhooks, tenants } = app.store
  const common = { stream: 'chats', tenant: 'umbrella', description: 'Say "hi" \\ to umbrella' }
  const created = [
    await webhooks.create({ ...common, url: `${receiver.url}/services/hush`, format: 'slack' }),
    await webhooks.create({ ...common, url: `${receiver.url.replace('//', '//kim:hush@')}/hooks` }),
  ]
  await chats.publish({ type: 'ping', tenant: 'umbrella', data: 1 })
  await app.start()
  const read = async () => (await app.store.stream('millrace.webhooks').read({ tenant: 'umbrella' })).events
  await expect.poll(read, { timeout: 20_000 }).toHaveLength(2)
  const alerts = await read()
  for (const { id, url, description } of created)
    expect(alerts.find(({ key }) => key === id)).toMatchObject({ data: { url, description, status: 410 } })
  expect(JSON.stringify(alerts)).not.toContain('hush')

  await tenants.erase('umbrella')
  expect(JSON.stringify(await app.store.stream('millrace.webhooks').read())).not.toContain('umbrella')
})
