import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { startOrderJobs } from '../server/http/support/order-jobs.ts'
import { expectAccessible, expectClean, hasBrowser, loaded, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole
let webhook: string
let run: number

describe.skipIf(!hasBrowser)('each page of the console', { timeout }, () => {
  useConsole(async (started) => {
    site = started
    const jobs = await startOrderJobs(site.world.url, site.rootKey)
    run = await jobs.failed({ tenant: 'acme', key: 'long-'.repeat(30) })
    await jobs.close()
    webhook = await fill(site)
  })

  const pages: [string, () => string][] = [
    ['the overview', () => '/'],
    ['the first steps', () => '/start'],
    ['the streams', () => '/streams'],
    ['a stream', () => '/streams/orders?event=1'],
    ['its readers', () => '/streams/orders/readers'],
    ['its event types', () => '/streams/orders/types'],
    ['its retention', () => '/streams/orders/settings'],
    ['the webhooks', () => '/webhooks'],
    ['a webhook that is added', () => '/webhooks?add=yes'],
    ['a webhook', () => `/webhooks/${webhook}`],
    ['its attempts', () => `/webhooks/${webhook}/attempts`],
    ['its settings', () => `/webhooks/${webhook}/settings`],
    ['the tenants', () => '/tenants'],
    ['a tenant', () => '/tenants/acme'],
    ['the jobs', () => '/jobs'],
    ['a job', () => '/jobs/order'],
    ['a run', () => `/jobs/order/runs/${run}`],
    ['the queues', () => '/queues'],
    ['a queue', () => '/queues/emails'],
    ['its dead letters', () => '/queues/emails/dead'],
    ['its settings', () => '/queues/emails/settings'],
    ['the topics', () => '/topics'],
    ['the schedules', () => '/schedules'],
    ['the locks', () => '/locks'],
    ['the workers', () => '/workers'],
    ['the keys', () => '/keys'],
  ]

  it('the overview leads to stalled work, and has the command that limits a stream', async () => {
    const page = await site.open('/')
    expect(await page.getByRole('region', { name: 'Disk' }).innerText()).toMatch(
      /orders\s.* a day, kept forever[^]*millrace retention .* orders/,
    )
    expect(await page.getByRole('alert').innerText()).toMatch(/reports has waited for 3.h[^]*No worker/)
    await page.getByRole('link', { name: 'reports' }).click()
    await page.getByRole('heading', { name: 'reports' }).waitFor()
  })

  it.each(pages)(
    '%s can be read by everyone, in light and dark, on a phone and a screen',
    async (_, path) => {
      const page = await site.open(path())
      for (const { colorScheme, width } of [
        { colorScheme: 'light', width: 1440 },
        { colorScheme: 'dark', width: 360 },
      ] as const) {
        await page.emulateMedia({ colorScheme })
        await page.setViewportSize({ width, height: 900 })
        await loaded(page)
        await expectAccessible(page)
        await expectFits(page)
      }
      for (const width of [768, 1024]) {
        await page.setViewportSize({ width, height: 900 })
        await expectFits(page)
      }
      expectClean(page)
    },
  )
})

async function expectFits(page: Page): Promise<void> {
  const overflow = await page.evaluate(
    () => document.documentElement.scrollWidth - document.documentElement.clientWidth,
  )
  const width = page.viewportSize()?.width
  expect({ width, overflow: Math.max(0, overflow), cutOff: await cutOff(page) }).toEqual({
    ...{ width, overflow: 0, cutOff: [] },
  })
}

/** What of a panel cannot be seen, since the panel ends before it. */
function cutOff(page: Page): Promise<string[]> {
  return page.evaluate(() =>
    [...document.querySelectorAll('main section')].flatMap((panel) =>
      [...panel.querySelectorAll('td, th, button')].flatMap((part) =>
        part.getBoundingClientRect().right > panel.getBoundingClientRect().right + 1
          ? [`${panel.ariaLabel}: ${part.textContent}`]
          : [],
      ),
    ),
  )
}

/** Something of everything; returns the id of a webhook that fails. */
async function fill({ client, world }: TestConsole): Promise<string> {
  world.receiver.answer({ status: 500, body: 'no' })
  const keys = ['k', 'l', 'long-'.repeat(30)]
  const orders = {
    stream: 'orders',
    url: `${world.receiver.url}/hooks`,
    maxAttempts: 1,
    filter: { key: keys },
  }
  const { id } = await client.webhooks.create({ ...orders, allTenants: true })
  await client
    .stream('orders')
    .publishMany(keys.map((key, data) => ({ type: 'order.created', key, tenant: 'acme', data })))
  await client.stream('orders').consumer('index').save(1)
  await client.queue('reports').send({ data: 1 })
  await world.sql(`update millrace.messages set sent_at = now() - interval '3 hours'`)
  const queue = client.queue('emails')
  await queue.sendMany([1, 2, 3].map((data) => ({ data, type: 'mail' })))
  const { messages } = await queue.claim({ limit: 2 })
  await queue.fail(messages.slice(1).map((message) => ({ ...message, reason: 'mailbox unavailable' })))
  await client.eventTypes.set('orders', 'order.created', { description: 'An order came in.', schema: {} })
  await client.topic('order.created').bind('emails')
  await client.schedules.put('nightly', {
    target: { kind: 'queue', name: 'emails' },
    cron: '0 3 * * *',
    data: {},
  })
  await client.lock('import').acquire({ ttlMs: 600_000 })
  await client.tenants.put('acme', { description: 'Acme' })
  await client.keys.create({ name: 'Checkout', scopes: ['publish'] })
  await world.receiver.waitFor(3)
  return id
}
