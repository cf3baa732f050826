import { describe, expect, it } from 'vitest'
import {
  button,
  expectAccessible,
  expectClean,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { rpc, secret } from '../server/mcp/support/rpc.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

/** Only where there is a Chromium: the report names what was skipped. */
describe.skipIf(!hasBrowser)('the console, in a browser', { timeout }, () => {
  useConsole(async (started) => {
    site = started
    await site.client.stream('orders').publish({ type: 'order.created', data: 1 })
  })

  it('publishes by hand, finds the event by its key, and shows its exact bytes', async () => {
    const page = await site.open('/streams')
    await button(page, 'Publish event').first().click()
    await page.getByLabel('Stream').fill('parcels')
    await page.getByLabel('Type').fill('parcel.sent')
    await page.getByLabel('Key').fill('p-1')
    await page.getByLabel('Data').fill('{"weight": 1.0,}')
    await button(page, 'Publish').click()
    await page.getByText(/^Is not valid JSON/).waitFor()
    expect(await page.evaluate(() => document.activeElement?.ariaInvalid)).toBe('true')
    await page.getByLabel('Data').fill('{"weight": 1.0, "id": 12345678901234567890}')
    await button(page, 'Publish').click()
    await page.getByRole('heading', { name: 'parcels' }).waitFor()
    await page.getByPlaceholder('Key', { exact: true }).fill('p-1')
    await page.keyboard.press('Enter')
    await page.getByRole('link', { name: /parcel\.sent/ }).click()
    await page.getByText('Exact bytes').click()
    await expect
      .poll(() => page.getByLabel('JSON').textContent())
      .toBe('{"weight": 1.0, "id": 12345678901234567890}')
    expect(new URL(page.url()).search).toMatch(/^\?search=p-1&event=\d+$/)
    await button(page, 'Clear').click()
    await page.getByRole('link', { name: /parcel\.sent/ }).click()
    await page.getByRole('link', { name: 'p-1', exact: true }).click()
    await expect.poll(() => page.getByPlaceholder('Key', { exact: true }).inputValue()).toBe('p-1')
    expectClean(page)
  })

  it('shows events as they come, and keeps still for whoever reads further down', async () => {
    const publish = (type: string, count: number) =>
      site.client.stream('ticks').publishMany(Array.from({ length: count }, (_, data) => ({ type, data })))
    await publish('old', 150)
    const page = await site.open('/streams/ticks')
    const rows = page.getByRole('list', { name: /Events/ })
    await rows.getByText('old').first().waitFor()
    await publish('fresh', 1)
    await rows.getByText('fresh').waitFor()
    await rows.hover()
    await page.mouse.wheel(0, 1500)
    await rows.getByText('fresh').waitFor({ state: 'detached' })
    await publish('later', 3000)
    await button(page, '3,000 new').click()
    await rows.getByText('later').first().waitFor()
    expectClean(page)
  })

  it('waits for a server that restarts, and then shows the page that was asked for', async () => {
    const page = await site.open('/streams')
    await page.getByRole('heading', { name: 'Streams' }).waitFor()
    await page.getByText('More features').click()
    let isDown = true
    await page.route(/\/assets\/|favicon/, async (route) => {
      if (!isDown) return route.continue()
      // the page asks whether the server is back: this one never gets an answer, the next one does
      if (route.request().resourceType() === 'fetch') isDown = false
      else await route.abort('connectionrefused')
    })
    await page.getByRole('link', { name: 'Locks' }).click()
    await page.getByRole('heading', { name: 'Locks' }).waitFor()
    expect(isDown).toBe(false)
    expectClean(page)
  })

  it('keeps what was typed when a new version of the server lacks the page of a link', async () => {
    await site.client.stream('visits').publish({ type: 'visit', data: 1 })
    const page = await site.open('/streams/visits/settings')
    await page.getByLabel('Days').fill('7')
    await page.getByText('More features').click()
    const missing = /\/assets\/locks/
    await page.route(missing, (route) => route.fulfill({ status: 404 }))
    const looked = page.waitForResponse(
      (answer) => answer.url().includes('favicon') && answer.request().resourceType() === 'fetch',
    )
    await page.getByRole('link', { name: 'Locks' }).hover()
    await looked
    await button(page, 'Save').click()
    await page.getByText('Saved.').waitFor()
    expect(await site.client.stream('visits').info()).toMatchObject({ retention: { ageMs: 7 * 86_400_000 } })
    await page.unroute(missing)
    await page.getByRole('link', { name: 'Locks' }).click()
    await page.getByRole('heading', { name: 'Locks' }).waitFor()
    expectClean(page)
  })

  it('opens a stream to AI agents, and shows who subscribed', async () => {
    await site.client.stream('parcels').publish({ type: 'sent', data: 1 })
    const page = await site.open('/streams/parcels/settings')
    const toggle = page.getByRole('switch', { name: 'Let AI agents read this stream and subscribe to it' })
    await toggle.click()
    await page.getByText('Agents can subscribe now.').waitFor()
    expect(await toggle.isChecked()).toBe(true)
    const { receiver } = site.world
    receiver.answerNext(({ body }) => ({ body: String(body) }))
    const delivery = { mode: 'webhook', url: `${receiver.url}/agent`, secret }
    const params = { name: 'event.published', arguments: { stream: 'parcels' }, delivery }
    expect(
      (await rpc(`${site.url}/mcp`, 'events/subscribe', params, { key: site.rootKey })).error,
    ).toBeUndefined()
    await page.goto(`${site.url}/webhooks?stream=parcels`)
    await page.getByText('AI agent').waitFor()
    await page.getByRole('link', { name: '127.0.0.1' }).click()
    await page.getByText(/^AI agent, subscribed as root, ends in/).waitFor()
    expectClean(page)
  })

  it('sends dead letters again, all that are selected, and asks before it deletes them', async () => {
    const queue = site.client.queue('emails')
    await queue.sendMany(Array.from({ length: 110 }, (_, data) => ({ data, type: 'mail' })))
    const { messages } = await queue.claim({ limit: 110 })
    await queue.fail(messages.map((message) => ({ ...message, reason: 'mailbox unavailable' })))
    const page = await site.open('/queues/emails/dead')
    await button(page, 'Show more').click()
    await page.getByRole('table').getByText('mailbox unavailable').nth(109).waitFor()
    await page.getByRole('checkbox', { name: 'Select all' }).check()
    await button(page, 'Send again').click()
    await page.getByText('No dead letters').waitFor()
    expect(await queue.stats()).toMatchObject({ ready: 110, dead: 0 })
    const { messages: again } = await queue.claim({ limit: 2 })
    await queue.fail(again.map((message) => ({ ...message, reason: 'no such customer' })))
    await page.getByRole('checkbox', { name: 'Select all' }).check()
    await button(page, 'Delete').click()
    await expectAccessible(page)
    expect(await page.evaluate(() => document.activeElement?.textContent)).toBe('Cancel')
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
    await page.getByText('No dead letters').waitFor()
    expect(await queue.stats()).toMatchObject({ ready: 108, dead: 0 })
    expectClean(page)
  })

  it('gives a queue a target and limits, pauses it, and cancels a message', async () => {
    const queue = site.client.queue('calls')
    await queue.send({ data: 1, delayMs: 60_000, type: 'call' })
    const page = await site.open('/queues/calls/settings')
    await page.getByLabel('Target', { exact: true }).fill(`${site.world.receiver.url}/calls`)
    await page.getByLabel('Concurrency', { exact: true }).fill('20')
    await page.getByLabel('Concurrency per key').fill('5')
    await page.getByLabel('Rate limit', { exact: true }).fill('0.5')
    await page.getByLabel('First starts per key').fill('100')
    await page.getByLabel('Period per key in seconds').fill('3600')
    await page.getByLabel('Keep the order of each key').uncheck()
    await button(page, 'Save').click()
    await page.getByText(/^whsec_/).waitFor()
    await button(page, 'Done').click()
    await button(page, 'Pause').click()
    await page.getByText('Paused: its messages wait.').waitFor()
    expect(await queue.stats()).toMatchObject({
      target: { url: `${site.world.receiver.url}/calls`, timeoutMs: 30_000 },
      ...{ concurrency: 20, keyConcurrency: 5, rateLimit: 0.5, keyRateLimit: null, paused: true },
      ...{ keyOrder: false, startLimit: null, keyStartLimit: { starts: 100, perMs: 3_600_000 } },
    })
    await page.getByRole('link', { name: 'Messages' }).click()
    await page.getByText('Delayed').last().click()
    await button(page, 'call').click()
    await button(page, 'Cancel message').click()
    await page.getByText('No delayed messages').waitFor()
    expectClean(page)
  })

  it('suspends a tenant, lets it go on, opens its portal, and erases it', async () => {
    const page = await site.open('/tenants')
    await button(page, 'Add tenant').first().click()
    await page.getByLabel('Tenant id').fill('acme')
    await button(page, 'Add').click()
    await button(page, 'Suspend').click()
    await page.getByRole('dialog').getByRole('button', { name: 'Suspend' }).click()
    await button(page, 'Resume').click()
    await page.getByText('Fine').waitFor()
    await page.getByRole('link', { name: 'acme' }).click()
    await page.getByText('No webhooks for acme').waitFor()
    await button(page, 'Open portal').click()
    await page.getByRole('combobox', { name: 'Stream' }).fill('orders')
    await page.keyboard.press('Tab')
    await button(page, 'Create link').click()
    await page.getByText(/#token=/).waitFor()
    await expectAccessible(page)
    const [portal] = await Promise.all([
      page.context().waitForEvent('page'),
      page.getByRole('link', { name: 'Open' }).click(),
    ])
    await portal.getByText('No endpoints yet').waitFor()
    await portal.close()
    await page.keyboard.press('Escape')
    await button(page, 'Erase tenant').click()
    await page.getByRole('dialog').getByRole('button', { name: 'Erase' }).click()
    await page.getByText('No tenants yet').waitFor()
    expectClean(page)
  })

  it('erases an event, after asking', async () => {
    const leaks = site.client.stream('leaks')
    const { offsets } = await leaks.publishMany(
      ['hunter2', 'harmless'].map((data) => ({ type: 'signed.up', data })),
    )
    const page = await site.open(`/streams/leaks?event=${offsets[0]}`)
    await button(page, 'Erase event').waitFor()
    await button(page, 'Erase event').click()
    await page.getByRole('dialog').getByText('It cannot be undone').waitFor()
    await expectAccessible(page)
    expect((await leaks.read()).events).toHaveLength(2)
    await page.getByRole('dialog').getByRole('button', { name: 'Erase' }).click()
    await page.getByText(`Event ${offsets[0]} was erased.`).waitFor()
    await expect.poll(() => page.getByText('hunter2').count()).toBe(0)
    expect((await leaks.read()).events).toMatchObject([{ data: 'harmless' }])
    expectClean(page)
  })

  it('describes an event type, whose schema its events have to match from then on', async () => {
    const page = await site.open('/streams/invoices/types')
    await button(page, 'Describe a type').click()
    await page.getByRole('textbox', { name: 'Type' }).fill('invoice.paid')
    await page.getByLabel('Description').fill('Money came in.')
    await page.getByLabel('Example').fill('{"total": "much"}')
    await page.getByLabel('JSON Schema').fill('{"properties": {"total": {"type": "integer"}}}')
    await button(page, 'Save').click()
    await page.getByText(/^Example\/total breaks the schema/).waitFor()
    await page.getByLabel('Example').fill('{"total": 5}')
    await button(page, 'Save').click()
    await page.getByText('Money came in.').waitFor()
    const wrong = { type: 'invoice.paid', data: { total: 'none' } }
    await expect(site.client.stream('invoices').publish(wrong)).rejects.toMatchObject({
      code: 'EVENT_INVALID',
    })
    await button(page, 'invoice.paid').click()
    await button(page, 'Remove this type').click()
    await page.getByText('No event types yet').waitFor()
    expectClean(page)
  })

  it('binds a queue to a topic, and unbinds it', async () => {
    const page = await site.open('/queues')
    await page.getByRole('link', { name: 'Topics' }).click()
    await button(page, 'Bind a queue').first().click()
    await page.getByRole('textbox', { name: 'Topic' }).fill('parcel.lost')
    await page.getByRole('textbox', { name: 'Queue' }).fill('claims')
    await button(page, 'Bind').click()
    await button(page, 'parcel.lost').click()
    expect(await site.client.topic('parcel.lost').queues()).toMatchObject({ queues: ['claims'] })
    await button(page, 'Unbind').click()
    await page.getByText('No queues are bound to this topic.').waitFor()
    expectClean(page)
  })

  it('adds a schedule and runs it at once', async () => {
    const page = await site.open('/schedules')
    await button(page, 'Add schedule').first().click()
    await page.getByLabel('Name').fill('nightly')
    await page.getByRole('textbox', { name: 'Cron' }).fill('0 3 * * *')
    await page.getByLabel(/^Queue/).fill('reports')
    await button(page, 'Save').click()
    await button(page, 'Run now').click()
    await page.getByText('nightly ran.').waitFor()
    expect(await site.client.queue('reports').stats()).toMatchObject({ ready: 1 })
    expectClean(page)
  })

  it('makes an API key whose session sees what it may, and is told what it may not', async () => {
    const page = await site.open('/keys')
    await button(page, 'Create key').first().click()
    await page.getByLabel('What it is for').fill('Looking')
    await page.getByRole('checkbox', { name: 'publish' }).uncheck()
    await page.getByRole('checkbox', { name: 'read' }).check()
    await button(page, 'Create').click()
    const key = (await page.getByText(/^mr_key_/).textContent()) ?? ''
    const other = await openPage(await openProfile(site.browser))
    await other.goto(`${site.url}/keys`)
    await other.getByLabel('API key').fill(key)
    await other.keyboard.press('Enter')
    await other.getByText('Your key does not have access to this').waitFor()
    expect(await other.getByRole('link', { name: 'API keys' }).count()).toBe(0)
    await other.getByRole('link', { name: 'Millrace' }).click()
    await other.getByRole('heading', { name: 'Streams' }).waitFor()
    await other.getByRole('link', { name: 'Streams' }).click()
    await other.getByRole('link', { name: 'orders' }).waitFor()
    expect(await button(other, 'Publish event').count()).toBe(0)
    expectClean(other)
  })

  it("makes a customer's key, which needs streams, and changes them", async () => {
    const page = await site.open('/keys')
    await button(page, 'Create key').first().click()
    await page.getByLabel('What it is for').fill('Acme')
    await page.getByLabel('Only this tenant').fill('acme')
    await button(page, 'Create').click()
    await page.getByText(/^Is required for a tenant/).waitFor()
    await page.getByLabel('Only these streams').fill('orders')
    await button(page, 'Create').click()
    await button(page, 'Done').click()
    const row = page.getByRole('row', { name: /^Acme/ })
    await row.getByRole('button', { name: 'Edit' }).click()
    await page.getByLabel('Only these streams').fill('orders, invoices')
    await page.getByRole('checkbox', { name: 'read' }).check()
    await expectAccessible(page)
    await button(page, 'Save').click()
    await row.getByText('orders, invoices').waitFor()
    expect((await site.client.keys.list({ tenant: 'acme' })).keys).toMatchObject([
      { scopes: ['publish', 'read'], streams: ['orders', 'invoices'] },
    ])
  })

  it('can be used without a mouse', async () => {
    await site.client.stream('keys').publishMany([1, 2, 3].map((data) => ({ type: `press.${data}`, data })))
    const page = await site.open('/streams/keys')
    await page.getByRole('link', { name: /press\.3/ }).focus()
    await page.keyboard.press('ArrowDown')
    await page.keyboard.press('Enter')
    await page.getByRole('heading', { name: 'press.2' }).waitFor()
    await button(page, 'Close').focus()
    await page.keyboard.press('Escape')
    await page.getByRole('heading', { name: 'press.2' }).waitFor({ state: 'detached' })
    await page.goto(`${site.url}/streams`)
    await page.getByRole('heading', { name: 'Streams' }).waitFor()
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await page.keyboard.press('Tab')
    expect(await page.evaluate(() => document.activeElement?.closest('main') !== null)).toBe(true)
    expectClean(page)
  })

  it('shows markup and scripts in an event as text, wherever they stand', async () => {
    const evil = `<img src=x onerror="document.title='owned'"><script>document.title='owned'</script>`
    site.world.receiver.answer({ status: 400, headers: { 'content-type': 'text/html' }, body: evil })
    const url = `${site.world.receiver.url}/${encodeURIComponent(evil)}`
    const { id } = await site.client.webhooks.create({ stream: 'evil', url, maxAttempts: 1 })
    const { offset } = await site.client
      .stream('evil')
      .publish({ type: evil, key: evil, data: { [evil]: evil } })
    const page = await site.open(`/streams/evil?event=${offset}`)
    await page.getByRole('heading', { name: evil }).waitFor()
    await page.goto(`${site.url}/webhooks/${id}/attempts`)
    await button(page, '400').click()
    await page.getByText(evil).first().waitFor()
    expect(await page.title()).not.toBe('owned')
    expect(await page.locator('img[src=x]').count()).toBe(0)
    site.world.receiver.answer({ status: 200 })
    expectClean(page)
  })
})
