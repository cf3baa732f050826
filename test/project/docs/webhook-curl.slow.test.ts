import { createHmac } from 'node:crypto'
import { expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { rootKey, useApps } from '../../app/support/apps.ts'
import { startReceiver } from '../../support/receiver.ts'
import { blocksOf, pagesWithCode } from './support/code-blocks.ts'
import { guide, runCurl, startForwarderFile } from './support/webhook-guides.ts'
import { withKey } from '../../support/encryption.ts'

const apps = useApps()

it("each webhook guide has curl samples, which work against the guide's forwarder.mjs", async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  receiver.answer(({ path }) => ({ status: path === '/down' ? 500 : 200 }))
  const keys = { MILLRACE_ROOT_KEY: rootKey, ...withKey }
  const forwarder = await startForwarderFile({ ...keys, DATABASE_URL: apps.url() })
  const client = createClient({ url: forwarder.url, key: rootKey })
  const { key } = await client.keys.create({ name: 'shop', scopes: ['publish', 'read', 'manage'] })
  const env = {
    ...keys,
    MILLRACE_URL: forwarder.url,
    AUTH: `Authorization: Bearer ${key}`,
    RECEIVER: receiver.url,
  }
  const publish = (tenant: string) =>
    client.stream('events').publish({ type: 'invoice.paid', tenant, key: '7', data: { id: 7 } })

  // Receivers don't call the API. The main path shows one way for each task, and leaves curl to the reference.
  const withoutCurl = /\/(?:index|verify|for-customers|retries|recover|portal|test)\.md$/
  const pages = [
    ...pagesWithCode().filter(
      (page) => page.startsWith('docs/webhooks/') && !page.endsWith(guide) && !withoutCurl.test(page),
    ),
    ...['managing-webhooks', 'deliveries', 'recovery', 'portal'].map((name) => `docs/reference/${name}.md`),
  ]
  for (const page of pages) {
    const samples = blocksOf(page).filter(({ code }) => code.startsWith('curl '))
    expect(samples, page).not.toEqual([])
    for (const { code } of samples) {
      const { id } = await client.webhooks.create({
        stream: 'events',
        tenant: 'down',
        url: `${receiver.url}/down`,
      })
      const { offset } = await publish('down')
      if (code.includes('5731'))
        await expect.poll(() => client.webhooks.delivery(id, offset)).toMatchObject({ state: 'retrying' })
      await runCurl(code.replaceAll('5731', String(offset)), { ...env, ID: id })
      if (!code.includes('DELETE')) await client.webhooks.delete(id)
    }
  }

  await Promise.all(['acme', 'org_123'].map(publish))
  const signature = createHmac('sha256', 'the secret that the customer already has')
    .update('{"id":7}')
    .digest('hex')
  await receiver.waitFor((all) => all.some(({ headers }) => headers['x-acme-signature'] === signature))
  await receiver.waitFor((all) =>
    all.some(({ path, body }) => path.includes('slack') && body.includes('Invoice 7 was paid')),
  )
  const { webhooks } = await client.webhooks.list()
  for (const name of ['slack', 'legacy']) {
    const { id } = webhooks.find(({ format }) => format === name)!
    expect(await client.webhooks.test(id)).toMatchObject({ delivered: true })
  }
  expect((await client.createPortalLink({ stream: 'events', tenant: 'acme' })).url).toContain(
    `${forwarder.url}/portal`,
  )
  await forwarder.stop()
}, 120_000)
