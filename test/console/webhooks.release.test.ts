import { describe, expect, it } from 'vitest'
import { idOf, idsFrom, linksFilter } from '../server/scopes/support/ids.ts'
import {
  button,
  expectAccessible,
  expectClean,
  expectReadable,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import { evil, startFormats } from './support/formats.ts'

let site: TestConsole

/** Only where there is a Chromium: the report names what was skipped. */
describe.skipIf(!hasBrowser)('webhooks in the console', { timeout }, () => {
  useConsole((started) => void (site = started))

  it('says where an event went and why it failed there, and delivers when it is told to try again', async () => {
    const { receiver } = site.world
    receiver.answer({ status: 500, body: 'out of paper' })
    await site.client.webhooks.create({
      ...{ stream: 'letters', url: `${receiver.url}/press`, scheduleMs: [0, 3_600_000] },
    })
    const { offset } = await site.client.stream('letters').publish({ type: 'letter.written', data: 1 })
    await receiver.waitFor(1)
    const page = await site.open(`/streams/letters?event=${offset}`)
    await page.getByRole('listitem').filter({ hasText: '/press' }).getByText('Retrying').waitFor()
    await page.getByRole('link', { name: /\/press/ }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText('out of paper').waitFor()
    await expectAccessible(page)
    await page.keyboard.press('Escape')
    await dialog.waitFor({ state: 'detached' })
    await page.getByRole('link', { name: 'Attempts' }).click()
    await button(page, '500').click()
    await dialog.getByText('out of paper').waitFor()
    await dialog.getByRole('link', { name: 'Show the event' }).click()
    await dialog.getByText('letter.written').waitFor()
    await page.keyboard.press('Escape')
    receiver.answer({ status: 200 })
    await page.getByRole('link', { name: 'Deliveries' }).click()
    await page.getByRole('checkbox', { name: `Select event ${offset}` }).check()
    await button(page, 'Retry now').click()
    await page.getByRole('cell', { name: 'Delivered' }).waitFor()
    expectClean(page)
  })

  it('gives up a delivery, sends a skipped one, and sets the statuses to give up on', async () => {
    const { client, world } = site
    const stream = 'parcels'
    const { id } = await client.webhooks.create({ stream, url: world.receiver.url, paused: true })
    const skipped = await client.stream(stream).publish({ type: 'parcel.packed', data: 1 })
    await client.webhooks.seek(id, { offset: skipped.offset })
    const large = await client.stream(stream).publish({ type: 'parcel.weighed', data: 2 })
    const page = await site.open(`/webhooks/${id}?event=${large.offset}`)
    await button(page, 'Give up').click()
    await button(page, 'Give up 1 event').click()
    await page.getByRole('dialog').getByText('None: given up.').waitFor()
    // this waits until the action has ended, while Escape would be ignored
    const close = page.getByRole('dialog', { name: /^Event/ }).getByRole('button', { name: 'Close' })
    await close.click()
    world.receiver.answer({ status: 200 })
    await button(page, 'Resume').click()
    await page.getByRole('link', { name: 'parcel.packed' }).click()
    await button(page, 'Send now').click()
    await page.getByRole('dialog').getByText('Delivered', { exact: true }).first().waitFor()
    await close.click()
    await page.getByRole('link', { name: 'Settings' }).click()
    await page.getByLabel('Give up on').fill('501, 4xx')
    expect(await page.getByLabel('Disable after').inputValue()).toBe('5')
    await page.getByLabel('Disable after').fill('')
    await button(page, 'Save').click()
    await page.getByText('Saved.').waitFor()
    expect(await client.webhooks.get(id)).toMatchObject({
      giveUpOn: [501, '4xx'],
      disableAfterMs: null,
      dead: 1,
    })
    expectClean(page)
  })

  it('only skips retries if asked to, and counts them', async () => {
    const { client, world } = site
    world.receiver.answer({ status: 500 })
    const { id } = await client.webhooks.create({
      stream: 'outage',
      url: world.receiver.url,
      scheduleMs: [0, 3_600_000],
    })
    for (const data of [1, 2]) await client.stream('outage').publish({ type: 'a', key: 'k', data })
    await expect.poll(() => client.webhooks.get(id)).toMatchObject({ retrying: 1, blocked: 1 })
    world.receiver.answer({ status: 200 })
    const page = await site.open(`/webhooks/${id}`)
    await button(page, 'More').click()
    await page.getByRole('menuitem', { name: 'Skip events' }).click()
    await page.getByText('wait behind a retry: 2. “Also skip retries” includes them.').waitFor()
    await expectReadable(page)
    await page.getByLabel('Also skip retries').check()
    await page.getByText('Events that will be skipped: 2. This includes retries').waitFor()
    await client.stream('outage').publish({ type: 'a', key: 'k', data: 3 })
    await expect.poll(() => client.webhooks.get(id)).toMatchObject({ blocked: 2 })
    await button(page, 'Skip').click()
    await page.getByText('The events were skipped.').waitFor()
    await expect.poll(() => client.webhooks.get(id)).toMatchObject({ retrying: 0, blocked: 0, dead: 2 })
    await client.webhooks.delete(id)
    expectClean(page)
  })

  it('finds the webhooks that fail, and says what to do about one that was disabled', async () => {
    const { sql, receiver } = site.world
    const at = (path: string): string => `${receiver.url}/${path}`
    await site.client.webhooks.create({ stream: 'letters', url: at('fine') })
    const { id } = await site.client.webhooks.create({ stream: 'letters', url: at('gone') })
    await sql(
      `update millrace.webhooks set state = 'disabled', state_reason = 'answered 410 Gone' where id = $1`,
      [id],
    )
    const page = await site.open('/webhooks?stream=letters')
    await page.getByRole('link', { name: /\/fine/ }).waitFor()
    await page.getByText('Failing', { exact: true }).click()
    await page.getByRole('link', { name: /\/fine/ }).waitFor({ state: 'detached' })
    await page.getByRole('link', { name: /\/gone/ }).click()
    await page.getByRole('heading', { name: 'Disabled: answered 410 Gone' }).waitFor()
    await button(page, 'Resume').click()
    await page.getByText('Delivering').waitFor()
    expectClean(page)
  })

  it('edits a filter of 1,000 ids, and keeps an id that was added elsewhere if the filter is not edited', async () => {
    const { webhooks } = site.client
    const filter = linksFilter(idsFrom(0))
    const { id } = await webhooks.create({ stream: 'links', url: site.world.receiver.url, filter })
    const page = await site.open(`/webhooks/${id}/settings`)
    const field = page.getByLabel('Filter', { exact: true })
    await field.waitFor()
    const longer = linksFilter(idsFrom(0, 1_001))
    await webhooks.update(id, { filter: longer })
    await page.getByLabel('Description').fill('Clicks')
    await button(page, 'Save').click()
    await page.getByText('Saved.').waitFor()
    expect(await webhooks.get(id)).toMatchObject({ description: 'Clicks', filter: longer })
    await expect.poll(() => field.inputValue(), { timeout }).toContain(idOf(1_000))
    // `fill` would type each of the thousand lines
    await field.focus()
    await field.evaluate((area: HTMLTextAreaElement, first) => {
      const at = area.value.indexOf(first)
      area.setSelectionRange(at, at + first.length)
    }, idOf(0))
    await page.keyboard.insertText('new')
    await Promise.all([
      page.waitForResponse((answer) => answer.request().method() === 'PATCH'),
      button(page, 'Save').click(),
    ])
    expect((await webhooks.get(id)).filter).toEqual(linksFilter(['new', ...idsFrom(1)]))
    await webhooks.delete(id)
    expectClean(page)
  })

  it('adds a webhook, shows its secret once, pauses it and sends a test event', async () => {
    const page = await site.open('/webhooks')
    await button(page, 'Add webhook').click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Stream').fill('letters')
    await dialog.getByLabel('URL').fill('no address')
    await dialog.getByLabel('URL').fill(`${site.world.receiver.url}/second`)
    await dialog.getByLabel('Header prefix').fill('acme')
    await dialog.getByRole('button', { name: 'Add webhook' }).click()
    await page.getByText(/^whsec_/).waitFor()
    await button(page, 'Go to the webhook').click()
    await button(page, 'Pause').click()
    await page.getByText('Paused', { exact: true }).waitFor()
    await button(page, 'Send a test event').click()
    await page.getByText(/Response 200/).waitFor()
    expect(site.world.receiver.requests.at(-1)?.headers).toHaveProperty('acme-signature')
    expectClean(page)
  })

  it('lets an operator confirm that a webhook is for all tenants', async () => {
    const { id } = await site.client.webhooks.create({ stream: 'grown', url: site.world.receiver.url })
    const page = await site.open(`/webhooks/${id}/settings`)
    await page.getByLabel('Confirm that it is meant for all tenants').check()
    await button(page, /^Save/).click()
    await page.getByText('All tenants', { exact: true }).waitFor()
    expect(await site.client.webhooks.get(id)).toMatchObject({ allTenants: true })
    expectClean(page)
  })

  it("offers the formats of the stream, and shows a format's request and its error", async () => {
    const id = await (await startFormats(site)).deliverTo('classic')
    const page = await site.open('/webhooks')
    const dialog = page.getByRole('dialog')
    await button(page, 'Add webhook').click()
    await dialog.getByLabel('Stream').fill('shop')
    await dialog.getByLabel('URL').fill(`${site.world.receiver.url}/channel`)
    await dialog.getByLabel('Format').click()
    await page.getByRole('option', { name: 'discord' }).click()
    await button(dialog, 'Add webhook').click()
    await dialog.getByText('Either enter a tenant, or tick this box.').waitFor()
    await dialog.locator('[name=allTenants]:focus').waitFor()
    await dialog.getByLabel('Send the events of all tenants').check()
    await button(dialog, 'Add webhook').click()
    await dialog.getByText('Its URL is a secret').waitFor()

    const { deliveries } = await site.client.webhooks.deliveries(id)
    for (const [type, text] of [
      ['broken', 'no margin'],
      ['internal', 'format has skipped it'],
      ['paid', `note=${evil}`],
    ] as const) {
      await page.goto(
        `${site.url}/webhooks/${id}?event=${deliveries.find((one) => one.type === type)?.offset}`,
      )
      await dialog.getByText(text).waitFor()
    }
    await expectReadable(page)
    expectClean(page)
  })

  it('can be used without a mouse', async () => {
    await site.client.webhooks.create({ stream: 'typed', url: `${site.world.receiver.url}/typed` })
    const page = await site.open('/webhooks?stream=typed')
    const focused = () => page.evaluate(() => document.activeElement?.textContent)
    await page.getByRole('link', { name: /\/typed/ }).focus()
    await page.keyboard.press('Enter')
    await expect.poll(focused).toMatch(/^127\S+\/typed$/)
    await button(page, 'Pause').focus()
    for (const next of ['Resume', 'Pause']) {
      await page.keyboard.press('Enter')
      await expect.poll(focused).toBe(next)
    }
    expectClean(page)
  })

  it('shows the public key, and no secret, if receivers verify with one', async () => {
    const page = await site.open('/webhooks?stream=letters&add=yes')
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('URL').fill(`${site.world.receiver.url}/public`)
    await dialog.getByRole('combobox', { name: 'Signature' }).click()
    await page
      .getByRole('option', { name: /public key/ })
      .last()
      .click()
    await dialog.getByRole('button', { name: 'Add webhook' }).click()
    await page.getByText(/^whpk_/).waitFor()
    await button(page, 'Go to the webhook').click()
    await button(page, 'More').click()
    await page.getByRole('menuitem', { name: 'Rotate secret…' }).click()
    await button(page, 'Create new secret').click()
    await page.getByText(/^whpk_/).waitFor()
    expect(await page.getByText('whsk_').count()).toBe(0)
    // only its button closes what is shown once
    await page.keyboard.press('Escape')
    await button(page, 'Done').click()
    await dialog.waitFor({ state: 'detached' })
    expectClean(page)
  })

  it('filters the events of a new webhook, and changes the filter; what is wrong stays to be corrected', async () => {
    const page = await site.open('/webhooks?stream=filtered&add=yes')
    const dialog = page.getByRole('dialog')
    const filter = page.getByLabel('Filter')
    await dialog.getByLabel('URL').fill(`${site.world.receiver.url}/filtered`)
    await button(page, 'a key').click()
    expect(await filter.inputValue()).toBe('{"key": ["c-42"]}')
    await filter.fill('{"key": "a"')
    await dialog.getByLabel('Attempts').fill('60')
    const add = dialog.getByRole('button', { name: 'Add webhook' })
    for (const [problem, correct] of [
      [/^Is not valid JSON/, () => filter.fill('{"key": "a"}')],
      ['Must be a whole number from 1 to 50.', () => dialog.getByLabel('Attempts').fill('5')],
      [/^Filter\.key must be a list/, () => filter.fill('{"key": ["a"]}')],
    ] as const) {
      await add.click()
      await dialog.getByText(problem).waitFor()
      expect(await page.evaluate(() => document.activeElement?.ariaInvalid)).toBe('true')
      await correct()
    }
    await add.click()
    await button(page, 'Go to the webhook').click()
    await page.getByText('All event types, filtered').waitFor()
    await button(page, 'Publish event').click()
    await page.getByLabel('Type').fill('note')
    await page.getByLabel('Key').fill('b')
    await button(page, 'Publish').click()
    await page.getByRole('link', { name: 'note' }).click()
    await page.getByText('match the webhook’s types or filter').waitFor()
    await page.keyboard.press('Escape')
    await page.getByRole('link', { name: 'Settings' }).click()
    const id = /wh_\w+/.exec(page.url())![0]
    await filter.fill('{"key": ["b"]}')
    // somebody else's change, which the form doesn't overwrite
    await site.client.webhooks.update(id, { rateLimit: 7 })
    await button(page, 'Save').click()
    await page.getByText('Saved.').waitFor()
    expect(await site.client.webhooks.get(id)).toMatchObject({ filter: { key: ['b'] }, rateLimit: 7 })
    await page.reload()
    await expect.poll(() => filter.inputValue()).toBe('{"key": ["b"]}')
    expectClean(page)
  })

  it('finds deliveries by type, key and time, however far back, and keeps that in the address', async () => {
    const { receiver } = site.world
    const url = `${receiver.url}/found`
    const { id } = await site.client.webhooks.create({ stream: 'busy', url, types: ['rare'] })
    const rare = [1, 2].map((data) => ({ type: 'rare', key: `k-${data}`, data }))
    const others = Array.from({ length: 1_100 }, (_, data) => ({ type: 'common', data }))
    await site.client.stream('busy').publishMany([...rare, ...others])
    const page = await site.open(`/webhooks/${id}`)
    await button(page, 'Filter').click()
    await expectAccessible(page)
    await page.getByLabel('Type').fill('ra*')
    await page.getByLabel('Key').fill('k-2')
    await page.getByLabel('Published since').fill('2020-01-01T00:00')
    await button(page, 'Apply').click()
    await page.getByRole('cell', { name: 'k-2' }).waitFor()
    await page.getByRole('link', { name: 'rare' }).click()
    await page.getByRole('dialog').getByText('key k-2').waitFor()
    await page.keyboard.press('Escape')
    await expect.poll(() => page.url()).toMatch(/\?type=ra\*&search=k-2&since=20\S+Z$/)
    await page.reload()
    await page.getByRole('link', { name: 'rare' }).waitFor()
    await expectAccessible(page)
    await button(page, /^ra\*, key k-2, since 1 Jan/).click()
    await page.getByLabel('Before').fill('2020-01-02T00:00')
    await page.keyboard.press('Enter')
    await page.getByText('No matching events').waitFor()
    await button(page, 'Clear').click()
    await page.getByRole('link', { name: 'common' }).first().waitFor()
    expectClean(page)
  })

  it('offers nothing that cannot be sent while a tenant is suspended, and lets operators resume it', async () => {
    const { receiver } = site.world
    receiver.answerNext({ status: 500 })
    const input = { stream: 'held', tenant: 'late-payer', url: `${receiver.url}/held`, maxAttempts: 1 }
    const { id } = await site.client.webhooks.create(input)
    await site.client.stream('held').publish({ type: 'note', tenant: 'late-payer', data: 1 })
    const page = await site.open(`/webhooks/${id}`)
    const retryAll = button(page, /^Send undelivered events/)
    await retryAll.waitFor()
    await site.client.tenants.suspend('late-payer')
    await page.getByRole('heading', { name: 'The tenant late-payer is suspended' }).waitFor()
    await page.getByRole('link', { name: 'note' }).click()
    await page.getByText('Nothing is sent until the tenant late-payer is resumed.').waitFor()
    for (const name of [/Retry now/, /again/, /undelivered/, /test event/])
      expect(await page.getByRole('button', { name, includeHidden: true }).count()).toBe(0)
    await page.keyboard.press('Escape')
    const scopes = ['read', 'manage'] as const
    const { key } = await site.client.keys.create({
      name: 'Theirs',
      scopes,
      tenant: 'late-payer',
      streams: ['held'],
    })
    const theirs = await openPage(await openProfile(site.browser))
    await theirs.goto(site.url)
    await theirs.getByLabel('API key').fill(key)
    await theirs.keyboard.press('Enter')
    await theirs.getByRole('link', { name: /\/held/ }).click()
    await theirs.getByRole('heading', { name: 'The tenant late-payer is suspended' }).waitFor()
    expect(await button(theirs, 'Resume the tenant').count()).toBe(0)
    expectClean(theirs)
    await button(page, 'Resume the tenant').click()
    await retryAll.waitFor()
    await button(page, 'Send a test event').waitFor()
    expectClean(page)
  })
})
