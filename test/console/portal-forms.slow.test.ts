import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import type { NewPortalLink } from '../../src/base/api/token.ts'
import {
  button,
  expectClean,
  expectReadable,
  hasBrowser,
  loaded,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

/** Each tenant has a stream of its own name. */
async function create(tenant: string, more: object = {}): Promise<string> {
  const url = `${site.world.receiver.url}/${tenant}`
  return (await site.client.webhooks.create({ stream: tenant, tenant, url, ...more })).id
}

async function open(tenant: string, place = '', more?: Partial<NewPortalLink>): Promise<Page> {
  const page = await openPage(await openProfile(site.browser))
  await page.goto(
    (await site.client.createPortalLink({ tenant, stream: tenant, language: 'en', ...more })).url,
  )
  await loaded(page)
  await goTo(page, place)
  return page
}

function goTo(page: Page, place: string): Promise<void> {
  return page.evaluate((hash) => void (location.hash = hash), `#/${place}`)
}

/** As when somebody comes back to the tab, which saves the wait for the next refresh. */
function refreshUntil(page: Page, text: string, count = 1): Promise<void> {
  const refresh = () => page.evaluate(() => dispatchEvent(new Event('visibilitychange')))
  return expect.poll(() => refresh().then(() => page.getByText(text).count())).toBe(count)
}

/** The server handles the next such request, but the page never learns of it. */
async function loseResponse(page: Page, action: string): Promise<void> {
  let isLost = false
  await page.route(`**/${action}*`, async (route) => {
    if (isLost || route.request().postData()?.includes('dryRun')) return route.fallback()
    isLost = true
    await route.fetch()
    await route.abort()
  })
}

describe.skipIf(!hasBrowser)('a portal that says what is true', { timeout }, () => {
  useConsole((started) => void (site = started))

  it('explains each refusal of a URL or a type, and reads commas between types', async () => {
    const url = `${site.world.receiver.url}/typed`
    const page = await open('typed', 'add')
    await page.getByLabel('Only the types that I choose').check()
    for (const [address, types, said] of [
      [url, ' , ', 'Choose at least one type.'],
      [url, '*.placed', 'A * can only be at the end of a type'],
      [url, 'x'.repeat(257), 'each with at most 256 characters'],
      [`${url}#top`, 'order.*', 'The URL can’t contain a #'],
      [`${url}/${'ü'.repeat(400)}`, 'order.*', 'The URL can have at most 2,048 characters.'],
      [`${url}/a b`, 'order.*', 'remove spaces and backslashes'],
      ['ftp://example.com', 'order.*', 'begins with https://'],
      [url, 'order.placed, order.shipped', 'Your endpoint is ready'],
    ] as const) {
      await page.getByLabel('Endpoint URL').fill(address)
      await page.getByRole('textbox', { name: 'Event types' }).fill(types)
      await button(page, 'Add endpoint').press('Enter')
      await page.getByText(said).waitFor()
    }
    const { webhooks } = await site.client.webhooks.list({ tenant: 'typed' })
    expect(webhooks.map(({ types }) => types)).toEqual([['order.placed', 'order.shipped']])
    expectClean(page)
  })

  it('keeps edits and a new secret through a pause, and the secret until it is copied', async () => {
    const id = await create('careful')
    const page = await open('careful', `endpoints/${id}/settings`)
    await button(page, 'New secret').click()
    await button(page.getByRole('dialog'), 'New secret').click()
    const secret = page.getByText(await page.getByText(/^whsec_/).innerText())
    await page.getByLabel('Description').fill('Books')
    await button(page, 'Pause').click()
    await button(page, 'Resume').waitFor()
    expect([await page.getByLabel('Description').inputValue(), await secret.count()]).toEqual(['Books', 1])
    await page.getByLabel('Description').press('Enter')
    await page.getByText('Saved.').waitFor()
    await page.keyboard.type('s')
    expect(await page.getByText('Saved.').count()).toBe(0)
    for (const count of [1, 0]) {
      await page.getByRole('link', { name: '/careful' }).click()
      await page.getByRole('link', { name: 'Settings' }).click()
      await button(page, 'New secret').waitFor()
      expect(await secret.count()).toBe(count)
      if (count === 0) break
      await button(page, 'Copy').first().click()
      await button(page, 'Copied').waitFor()
    }
    expectClean(page)
  })

  it('keeps the last test, drops "It works" after a failure, and says that an endpoint was deleted', async () => {
    const { client, world } = site
    const tenant = 'tested'
    const id = await create(tenant, {
      maxAttempts: 1,
      description: `https://example.com/${'long'.repeat(30)}`,
    })
    const page = await open(tenant, `endpoints/${id}`)
    await button(page, 'Send test event').click()
    await page.getByText('It works').waitFor()
    await page.getByText('Test events aren’t listed.').waitFor()
    world.receiver.answerNext({ status: 410 })
    await client.stream(tenant).publish({ type: 'paid', tenant, data: 1 })
    await refreshUntil(page, 'It works', 0)
    await page.reload()
    await page.getByText(/Last test: delivered · Response 200 · .*\d:\d\d/).waitFor()
    await expectReadable(page)
    await page.getByRole('link', { name: 'History' }).click()
    await page
      .getByRole('listitem')
      .filter({ hasText: /Disabled.*Automatically · .*410 Gone/ })
      .waitFor()
    await page.goBack()
    await button(page, 'Send test event').waitFor()
    await client.webhooks.delete(id)
    // the list of deliveries can say so a moment before the whole page does
    await refreshUntil(page, 'Send test event', 0)
    await page.getByText('This endpoint was deleted.').waitFor()
    expect(await page.getByRole('button').count()).toBe(0)
    expectClean(page)
  })

  it("skips under a link that hides some of the endpoint's types, and says that later events go too", async () => {
    const tenant = 'hidden'
    const id = await create(tenant, { paused: true })
    await site.client
      .stream(tenant)
      .publishMany(['invoice.paid', 'risk.scored'].map((type) => ({ type, tenant, data: 1 })))
    const page = await open(tenant, `endpoints/${id}`, { types: ['invoice.*'] })
    await button(page, 'Skip and resume').click()
    await page.getByText('Events that will be skipped: 2. So will those that arrive').waitFor()
    await button(page.getByRole('dialog'), 'Skip and resume').click()
    await page.getByText('New events are being sent again.').waitFor()
    expect(await site.client.webhooks.get(id)).toMatchObject({ state: 'active', unread: 0 })
    expect(site.world.receiver.requests.filter(({ path }) => path === `/${tenant}`)).toEqual([])
  })

  it('says that a limit is used up on another stream', async () => {
    await create('spread', { stream: 'other' })
    await site.client.tenants.put('spread', { maxWebhooks: 1 })
    const page = await open('spread')
    expect(await page.getByRole('status').innerText()).toMatch(
      /Your limit: 1\. That includes 1 for other kinds of events, which this page doesn’t show\. For a higher/,
    )
  })

  it('says that a link is read-only, leads back, and opens no form by its address', async () => {
    const id = await create('reader')
    const returnUrl = 'https://shop.example/webhooks'
    const page = await open('reader', `endpoints/${id}/settings`, { readOnly: true, returnUrl })
    await page.getByRole('heading', { name: '/reader' }).waitFor()
    await page.getByText('This link is read-only').waitFor()
    expect(await page.getByRole('link', { name: 'shop.example' }).getAttribute('href')).toBe(returnUrl)
    await goTo(page, 'add')
    await page.getByRole('heading', { name: 'Webhooks' }).waitFor()
    await expectReadable(page)
    expectClean(page)
  })

  it("warns once before it saves over a colleague's change of the same field", async () => {
    const { webhooks } = site.client
    const [id, url] = [await create('both'), `${site.world.receiver.url}/both`]
    const page = await open('both', `endpoints/${id}/settings`)
    await page.getByLabel('Endpoint URL').fill(`${url}/mine`)
    await webhooks.update(id, { url: `${url}/theirs` })
    await refreshUntil(page, '/theirs')
    await button(page, 'Save').click()
    await page.getByRole('alert').getByText('was changed in the meantime').waitFor()
    expect(await webhooks.get(id)).toMatchObject({ url: `${url}/theirs` })
    await expectReadable(page)
    await button(page, 'Save').click()
    await refreshUntil(page, '/mine')
    // the same value, and another field, are no conflict
    await page.getByLabel('Endpoint URL').fill(`${url}/ours`)
    await webhooks.update(id, { url: `${url}/ours`, description: 'Theirs' })
    await refreshUntil(page, '/ours')
    await button(page, 'Save').click()
    await page.getByText('Saved').first().waitFor()
    expect(await page.getByText('in the meantime').count()).toBe(0)
    expect(await webhooks.get(id)).toMatchObject({ url: `${url}/ours`, description: 'Theirs' })
  })

  it('resends once if the dialog is opened again after a lost response', async () => {
    const { webhooks } = site.client
    const id = await create('again')
    await site.client.stream('again').publish({ type: 'a', tenant: 'again', data: 1 })
    const caughtUp = () => expect.poll(() => webhooks.get(id)).toMatchObject({ unread: 0 })
    await caughtUp()
    const page = await open('again', `endpoints/${id}`)
    await loseResponse(page, 'seek')
    const dialog = page.getByRole('dialog')
    const resend = async (): Promise<void> => {
      await button(page, 'Resend events').click()
      await button(dialog, 'Send again').click()
    }
    const resends = async () => (await webhooks.history(id)).filter(({ fields }) => fields.includes('resent'))
    await resend()
    await dialog.getByText('may not have been done').waitFor()
    await button(dialog, 'Cancel').click()
    for (const times of [1, 2]) {
      await caughtUp()
      await resend()
      await dialog.waitFor({ state: 'detached' })
      expect(await resends()).toHaveLength(times)
    }
  })

  it('no longer shows a secret that may have been replaced', async () => {
    const page = await open('rotated', 'add')
    await page.getByLabel('Endpoint URL').fill(`${site.world.receiver.url}/rotated`)
    await button(page, 'Add endpoint').click()
    await page.getByText(/^whsec_/).waitFor()
    const { id } = (await site.client.webhooks.list({ tenant: 'rotated' })).webhooks[0]!
    await goTo(page, `endpoints/${id}/settings`)
    await loseResponse(page, 'rotate-secret')
    await button(page, 'New secret').click()
    expect(await page.getByText(/^whsec_/).count()).toBe(1)
    await button(page.getByRole('dialog'), 'New secret').click()
    await page.getByText('may not have been done').waitFor()
    expect(await page.getByText(/^whsec_/).count()).toBe(0)
  })

  it("doesn't give a new tab the link, and says so", async () => {
    await create('tabbed')
    const page = await open('tabbed')
    const opening = page.context().waitForEvent('page')
    await page.getByRole('link', { name: '/tabbed' }).click({ modifiers: ['ControlOrMeta'] })
    const tab = await opening
    await tab.getByRole('heading', { name: 'This tab doesn’t have your link' }).waitFor()
    const closing = tab.waitForEvent('close')
    await button(tab, 'Close this tab').evaluate((one: HTMLElement) => void setTimeout(() => one.click()))
    await closing
  })
})
