import type { Page, Route } from 'playwright-core'
import { afterAll, describe, expect, it } from 'vitest'
import type { NewPortalLink } from '../../src/base/api/token.ts'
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
import { evil as markup, startFormats } from './support/formats.ts'
import { startHost, type Host } from './support/host.ts'
import { fillPortal } from './support/portal.ts'

let site: TestConsole
let endpoints: { good: string; bad: string }
let host: Host

describe.skipIf(!hasBrowser)("a customer's portal, in a browser", { timeout }, () => {
  useConsole(
    async (started) => {
      site = started
      endpoints = await fillPortal(site)
    },
    async () => {
      host = await startHost()
      return { MILLRACE_ALLOWED_ORIGINS: host.origin }
    },
  )
  afterAll(() => host.close())

  const linkFor = async (more: Partial<NewPortalLink> = {}): Promise<string> =>
    (await site.client.createPortalLink({ tenant: 'acme', stream: 'events', language: 'en', ...more })).url
  const open = async (more?: Partial<NewPortalLink>): Promise<Page> => {
    const page = await openPage(await openProfile(site.browser))
    await page.goto(await linkFor(more))
    await page.getByRole('heading', { level: 1 }).waitFor()
    return page
  }
  const goTo = async (page: Page, place: string): Promise<void> => {
    await page.evaluate(async (hash) => {
      if (location.hash === hash) return
      location.hash = hash
      await new Promise((changed) => addEventListener('hashchange', changed, { once: true }))
    }, place)
    await page.getByRole('heading', { level: 1 }).waitFor()
    await page.getByRole('status', { name: 'Loading' }).waitFor({ state: 'detached' })
  }
  it('says why an endpoint was disabled, and lets it go on', async () => {
    const { sql } = site.world
    const reason = 'every attempt has failed for 5 days'
    await sql('update millrace.webhooks set state = $2, state_reason = $3 where id = $1', [
      ...[endpoints.bad, 'disabled', reason],
    ])
    const page = await open()
    await page.getByRole('link', { name: /\/old/ }).click()
    await page.getByText('Every attempt failed for 5 days.').waitFor()
    await page.getByRole('alert').getByText('database is locked').waitFor()
    expect(await page.getByRole('alert').count()).toBe(1)
    await button(page, 'Turn on and send').press('Enter')
    await page.getByText('Every attempt failed for 5 days.').waitFor({ state: 'detached' })
    expect(await page.locator('main :focus').count()).toBe(1)
    expect(await site.client.webhooks.get(endpoints.bad)).toMatchObject({ state: 'active' })
    expectClean(page)
  })

  it('warns when nothing has arrived for long, before the endpoint is disabled', async () => {
    const { receiver, sql, until } = site.world
    const [stream, tenant] = ['events', 'globex']
    const input = { stream, tenant, url: `${receiver.url}/down`, scheduleMs: [0, 3_600_000] }
    receiver.answerNext({ status: 503 })
    const { id } = await site.client.webhooks.create(input)
    await site.client.stream(stream).publish({ type: 'order.created', tenant, data: 1 })
    const failing = `select from millrace.webhooks where id = '${id}' and failing_since is not null`
    await until(failing, (rows) => rows.length > 0)
    const page = await open({ tenant })
    await page.getByText('Recent attempts failed').waitFor()
    await sql(
      `update millrace.webhooks set failing_since = failing_since - interval '2 hours',
        disable_after = disable_after - interval '2 hours' where id = $1`,
      [id],
    )
    await page.getByText('Failing').waitFor()
    await page.getByRole('link', { name: /\/down/ }).click()
    const since = Date.parse((await site.client.webhooks.get(id)).failingSince!)
    const [from, deadline] = await page.evaluate(
      (times) =>
        times.map((ms) =>
          new Date(ms).toLocaleString('en', {
            month: 'short',
            day: 'numeric',
            hour: 'numeric',
            minute: '2-digit',
          }),
        ),
      [since, since + 5 * 86_400_000],
    )
    await page.getByText(`no success since ${from}`).waitFor()
    await page.getByText(`${deadline} disabled then`).waitFor()
    await sql(`update millrace.deliveries set due_at = now() - interval '1 minute' where webhook_id = $1`, [
      id,
    ])
    await page.locator('summary').click()
    await page.locator('details').getByText('Next attempt: now').waitFor()
    expectClean(page)
  })

  it('gives up an event that holds up its key, and sends one that was skipped', async () => {
    const { client, world } = site
    const [stream, tenant] = ['events', 'initech']
    const input = { stream, tenant, url: `${world.receiver.url}/small`, scheduleMs: [0, 3_600_000] }
    const { id } = await client.webhooks.create({ ...input, types: ['order.*'], paused: true })
    const publish = (...types: string[]) =>
      client.stream(stream).publishMany(types.map((type) => ({ type, tenant, key: 'o-1', data: 1 })))
    await publish('order.old', 'internal.note')
    await client.webhooks.seek(id, { time: new Date('2999-01-01') })
    await publish('order.large', 'order.paid')
    world.receiver.answerNext({ status: 413 })
    await client.webhooks.resume(id)
    const page = await open({ tenant })
    await page.getByRole('link', { name: /\/small/ }).click()
    const row = (type: string) => page.locator('details', { has: page.locator('summary', { hasText: type }) })
    await row('order.large').getByText('Retrying').click()
    await row('order.old').getByText('Skipped').click()
    await button(page, 'Send now').waitFor()
    expect(await page.getByText('internal.note').count()).toBe(0)
    await expectAccessible(page)
    await page.getByRole('radio', { name: 'Retrying' }).press('Space')
    await page.locator('[aria-live]').getByText('Results: 1').waitFor({ state: 'attached' })
    await button(page, 'Give up').click()
    await page.getByText('Results: 0').waitFor({ state: 'attached' })
    await row('order.large').getByText('Given up', { exact: true }).waitFor()
    await row('order.large').getByText('We have stopped trying.').waitFor()
    await page.getByRole('radio', { name: 'All' }).press('Space')
    await row('order.old').getByText('Skipped').click()
    await row('order.paid').getByText('Delivered').waitFor()
    await button(page, 'Send now').click()
    await row('order.old').getByText('Delivered').waitFor()
    expectClean(page)
  })

  it('says that an endpoint has a filter, so that nobody waits for the other events', async () => {
    const input = { stream: 'events', tenant: 'acme', url: `${site.world.receiver.url}/big` }
    const { id } = await site.client.webhooks.create({
      ...{ ...input, filter: { data: { total: [{ numeric: ['>', 100] }] } } },
    })
    const page = await open()
    await page.getByText('All event types, filtered').waitFor()
    await page.getByRole('link', { name: /\/big/ }).click()
    await page.getByText('Only events that match this filter are sent:').waitFor()
    await page.getByText('{"data": {"total": [{"numeric": [">", 100]}]}}').waitFor()
    await site.client.webhooks.update(id, { filter: linksFilter(idsFrom(0)) })
    await page.reload()
    await page.getByText(idOf(999)).waitFor()
    await site.client.webhooks.delete(id)
    expectClean(page)
  })

  it('says that deliveries are suspended, and offers nothing that would be sent', async () => {
    await site.client.tenants.suspend('acme')
    const page = await open()
    await page.getByText('Deliveries are suspended. Your events wait for as long as we store them.').waitFor()
    const endpoints = page.getByRole('listitem')
    expect(await endpoints.filter({ hasText: 'Suspended' }).count()).toBe(await endpoints.count())
    await page.getByRole('link', { name: /\/webhooks/ }).click()
    await page.locator('summary').first().click()
    await page.getByText('Event data').waitFor()
    expect(await page.getByRole('button', { name: /send/i }).count()).toBe(0)
    await site.client.tenants.resume('acme')
    await button(page, 'Resend events').waitFor()
    await button(page, 'Send again').waitFor()
    expectClean(page)
  })

  it('sends everything since a time again', async () => {
    const page = await open()
    await goTo(page, `#/endpoints/${endpoints.good}`)
    const arrivals = () => site.world.receiver.requests.filter(({ path }) => path === '/webhooks').length
    for (const [time, count] of [
      ['Choose a time', 4],
      ['Last 24 hours', 4],
    ] as const) {
      const before = arrivals()
      await button(page, 'Resend events').click()
      await page.getByRole('dialog').getByLabel('Time', { exact: true }).selectOption(time)
      if (time === 'Choose a time')
        await page.getByRole('textbox', { name: 'Since' }).fill('2020-01-01T00:00')
      await button(page.getByRole('dialog'), 'Send again').click()
      await page.getByRole('dialog').waitFor({ state: 'detached' })
      await expect.poll(arrivals).toBeGreaterThanOrEqual(before + count)
    }
    expectClean(page)
  })

  it('filters deliveries by type and time, and says what a waiting one waits for', async () => {
    const { receiver, sql } = site.world
    const [stream, tenant] = ['parcels', 'initech']
    const input = { stream, tenant, url: `${receiver.url}/old`, scheduleMs: [0, 3_600_000] }
    const { id } = await site.client.webhooks.create(input)
    const types = ['packed', 'shipped', 'arrived']
    await site.client.stream(stream).publishMany(types.map((type) => ({ type, tenant, key: 'p1', data: 1 })))
    await expect.poll(async () => (await site.client.webhooks.get(id)).retrying).toBe(1)
    await sql(`update millrace.events set published_at = now() - interval '48 hours' where type = 'packed'`)
    const page = await open({ stream, tenant })
    await goTo(page, `#/endpoints/${id}`)
    const lists = (...wanted: string[]) =>
      expect
        .poll(async () => (await page.locator('summary').allInnerTexts()).map((text) => text.split(' ')[0]))
        .toEqual(wanted)
    const [type, time] = [page.getByLabel('Event type'), page.getByLabel('Time', { exact: true })]
    await time.selectOption('Last 24 hours')
    await lists('arrived', 'shipped')
    await time.selectOption('Choose a time')
    const yesterday = await page.evaluate(() => new Date(Date.now() - 86_400_000).toLocaleString('sv'))
    await page.getByLabel('Until').fill(yesterday.slice(0, 16).replace(' ', 'T'))
    await lists('packed')
    await expectReadable(page)
    await button(page, 'Search and filter').click()
    await time.selectOption('Any time')
    await type.selectOption('arrived')
    await lists('arrived')
    await page.locator('summary').click()
    const reason = page.getByRole('status').filter({ hasText: 'earlier event with the same key' })
    await reason.getByText('packed').waitFor()
    await reason.getByText('Next attempt: in').waitFor()
    await site.client.webhooks.pause(id)
    await page.getByText('It waits until the endpoint is resumed.').waitFor()
    expectClean(page)
  })

  it('changes and deletes an endpoint, and gives it a new secret', async () => {
    const url = `${site.world.receiver.url}/passing`
    const { id } = await site.client.webhooks.create({
      stream: 'events',
      tenant: 'acme',
      url,
      types: ['order.*', 'invoice.overdue'],
    })
    const page = await open()
    await goTo(page, `#/endpoints/${id}/settings`)
    for (const name of ['order.*', /invoice\.overdue/]) await page.getByRole('checkbox', { name }).uncheck()
    await page.getByRole('checkbox', { name: /invoice\.paid/ }).check()
    await page.getByLabel('Description').fill('Books')
    await button(page, 'Save').click()
    await page.getByText('Saved.').waitFor()
    expect(await site.client.webhooks.get(id)).toMatchObject({
      types: ['invoice.paid'],
      description: 'Books',
    })
    await button(page, 'New secret').click()
    await button(page.getByRole('dialog'), 'New secret').click()
    await page.getByText(/^whsec_/).waitFor()
    await page.locator('h2:focus').getByText('Signing secret').waitFor()
    await button(page, 'Delete endpoint').click()
    await page.route(`**/${id}`, (route) =>
      route.request().method() === 'DELETE' ? route.abort() : route.continue(),
    )
    await button(page.getByRole('dialog'), 'Delete endpoint').click()
    await page.getByRole('dialog').getByText('this may not have been done').waitFor()
    await page.unrouteAll()
    await button(page.getByRole('dialog'), 'Delete endpoint').click()
    await page.getByRole('heading', { name: 'Webhooks' }).waitFor()
    await expect(site.client.webhooks.get(id)).rejects.toMatchObject({ code: 'NOT_FOUND' })
    expectClean(page)
  })

  it('asks before it deletes, with the question marks of the language', async () => {
    const page = await open({ language: 'es' })
    await goTo(page, `#/endpoints/${endpoints.good}/settings`)
    await button(page, 'Eliminar endpoint').click()
    expect(await page.getByRole('dialog').getByRole('heading').innerText()).toBe('¿Eliminar endpoint?')
  })

  it('gives a customer the public key if its endpoint verifies with one', async () => {
    const input = { stream: 'events', tenant: 'acme', url: `${site.world.receiver.url}/public` }
    const { id } = await site.client.webhooks.create({ ...input, signature: 'v1a' })
    const page = await open()
    await goTo(page, `#/endpoints/${id}/settings`)
    await page.getByText(/^whpk_/).waitFor()
    await page.getByText('createPublicKey({').waitFor()
    expect(await page.getByText('whsk_').count()).toBe(0)
    await site.client.webhooks.delete(id)
    expectClean(page)
  })

  it('works in a frame of a page that the operator named, or of this machine in development, and in no other', async () => {
    const link = await linkFor({ language: 'de' })
    host.show(`<!doctype html><title>App</title><iframe src="${link}" width="800" height="700"></iframe>`)
    const page = await openPage(await openProfile(site.browser))
    const frame = page.frameLocator('iframe')
    await page.goto(host.origin)
    await frame.getByRole('link', { name: /\/webhooks/ }).click()
    await frame.getByText('Zustellungen').waitFor()
    // the frame alone: it has left the address that had the token
    await page.frames()[1]!.evaluate(() => location.reload())
    await frame.getByText('Zustellungen').waitFor()
    await page.reload()
    await frame.getByRole('heading', { name: 'Webhooks' }).waitFor()
    expectClean(page)

    await page.goto(host.origin.replace('127.0.0.1', 'localhost'))
    await frame.getByRole('heading', { name: 'Webhooks' }).waitFor()

    const other = await openPage(await openProfile(site.browser))
    await other.goto(host.origin.replace('127.0.0.1', 'shop.localhost'))
    await expect.poll(() => other.frames()[1]?.url()).toContain('chrome-error')
  })

  it('shows what the operator chose: language, colours, and nothing to change', async () => {
    const page = await open({ language: 'fr', readOnly: true, theme: { scheme: 'dark', accent: '#1a1aff' } })
    await page.getByText('Points de terminaison').waitFor()
    expect(await page.getByRole('link', { name: 'Ajouter' }).count()).toBe(0)
    const colours = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor)
    await expect.poll(colours).toBe('rgb(19, 24, 25)')
    await expectAccessible(page)
    expectClean(page)
  })

  it('shows the logo of the operator, and nothing in its place if it is missing', async () => {
    const logo = 'https://shop.example/logo.svg'
    const page = await openPage(await openProfile(site.browser))
    const show = async (picture: Parameters<Route['fulfill']>[0], theme = { logo }) => {
      await page.route(logo, (route) => route.fulfill(picture))
      await page.goto('about:blank')
      const answered = theme.logo && page.waitForResponse(logo)
      await page.goto(await linkFor({ theme }))
      await answered
      await page.getByRole('heading', { level: 1 }).waitFor()
    }
    const menuStart = async () => (await page.getByRole('navigation').boundingBox())!.x
    await show({}, { logo: '' })
    const without = await menuStart()
    await show({ status: 404 })
    expect(await menuStart()).toBe(without)
    const svg = '<svg xmlns="http://www.w3.org/2000/svg" width="120" height="40"/>'
    await show({ contentType: 'image/svg+xml', body: svg })
    await expect.poll(menuStart).toBeGreaterThan(without + 80)
    expectClean(page)
  })

  it('says that a link has expired, in the language of the browser', async () => {
    const profile = await site.browser.newContext({ locale: 'es-MX' })
    const page = await openPage(profile)
    const madeUp = btoa(JSON.stringify({ until: 1, portal: { returnUrl: 'https://evil.example' } }))
    await page.goto(`${site.url}/portal#token=mr_token_${madeUp.replaceAll('=', '')}.y`)
    await page.getByText('Esta página ha caducado').waitFor()
    expect(await page.getByRole('link').count()).toBe(0)
    expectClean(page)
  })

  it('shows markup and scripts as text, wherever they stand', async () => {
    const evil = `<img src=x onerror="document.title='owned'"><script>document.title='owned'</script>`
    const { receiver } = site.world
    const stream = 'evil'
    const input = { stream, tenant: evil, url: `${receiver.url}/${encodeURIComponent(evil)}`, maxAttempts: 1 }
    receiver.answerNext({ status: 400, headers: { 'content-type': 'text/html' }, body: evil })
    await site.client.webhooks.create({ ...input, description: evil })
    await site.client.eventTypes.set(stream, 'evil.type', {
      description: evil,
      example: { [evil]: evil },
      schema: { title: evil },
    })
    // without an example, there is nothing to open
    await site.client.eventTypes.set(stream, 'plain.type', { description: 'Plain' })
    await site.client.stream(stream).publish({ type: evil, key: evil, tenant: evil, data: { [evil]: evil } })
    const page = await open({ tenant: evil, stream })
    await page.getByRole('link', { name: /onerror/ }).click()
    await page.locator('summary').click()
    await page.getByText(/Response 400/).waitFor()
    await page.locator('pre').nth(2).getByText(evil).waitFor()
    await page.getByText('Exact body').click()
    await page.getByLabel('Body').getByText('{"type":"<img').waitFor()
    await goTo(page, '#/types')
    await page.locator('summary').click()
    await page.locator('pre').getByText('onerror').first().waitFor()
    await page.locator('section', { hasText: 'JSON Schema' }).getByText('"title"').waitFor()
    expect(await page.title()).toBe('Event types')
    expect(await page.locator('img').count()).toBe(0)
    expectClean(page)
  })

  it('offers the formats of the link, and has neither secret nor URL to show for Slack', async () => {
    await startFormats(site)
    const formats = ['standard', 'slack', 'discord', { name: 'legacy', label: markup }]
    const page = await open({ tenant: 'choosy', stream: 'shop', formats })
    const add = async (format: string, path: string): Promise<void> => {
      await goTo(page, '#/')
      await goTo(page, '#/add')
      await page.getByRole('radio', { name: format }).check()
      await page.getByLabel('Endpoint URL').fill(`${site.world.receiver.url}${path}`)
      if (format === 'Slack') await page.getByText('api.slack.com/apps').waitFor()
      if (format === 'Slack') await expectReadable(page)
      await button(page, 'Add endpoint').click()
      await page.getByRole('heading', { name: 'Your endpoint is ready' }).waitFor()
    }
    await add(markup, '/classic')
    await page.getByText(/^whsec_/).waitFor()
    expect(await page.getByText('Check the signature').count()).toBe(0)

    await add('Slack', '/services/T1/B1/token-of-the-channel')
    expect(await page.locator('main').innerText()).not.toMatch(/whsec_|signature/)
    await page.getByRole('link', { name: 'Go to the endpoint' }).click()
    await page.getByText('Format: Slack').waitFor()
    await page.getByRole('link', { name: 'Settings' }).click()
    await page.getByLabel('Description').fill('#sales')
    await button(page, 'Save').click()
    await page.getByText('Saved.').waitFor()
    expect(await page.content()).not.toMatch(/token-of-the-channel|New secret|Authentication/)
    await expectReadable(page)
    await site.client.stream('shop').publish({ type: 'paid', tenant: 'choosy', data: { note: 'thanks' } })
    await site.world.receiver.waitFor((all) => all.some(({ path }) => path.endsWith('token-of-the-channel')))

    const [id] = /wh_\w+/.exec(page.url())!
    await site.client.webhooks.update(id, { url: `${site.world.receiver.url}/deleted-hook` })
    // the worker has to know the new URL before the next event
    await site.client.webhooks.pause(id)
    await site.client.webhooks.resume(id)
    await site.client.stream('shop').publish({ type: 'paid', tenant: 'choosy', data: { note: 'gone' } })
    await site.world.until(
      `select from millrace.webhooks where format = 'slack' and state = 'disabled'`,
      (rows) => rows.length > 0,
    )
    await goTo(page, `#/endpoints/${id}`)
    await page.reload()
    await page.getByText('The service refused this URL, with the response 404: no_service').waitFor()
    expect(await page.locator('main').innerText()).not.toMatch(/5 days|your server/)
    expectClean(page)
  })

  it("shows a format's request instead of the event, and doesn't blame the customer if the format fails", async () => {
    const id = await (await startFormats(site)).deliverTo('classic')
    const page = await open({ tenant: 'classic', stream: 'shop' })
    await goTo(page, `#/endpoints/${id}`)
    await page.locator('summary').filter({ hasText: 'broken' }).getByText('In line').click()
    await page.getByText('The problem is on our side').waitFor()
    await page.locator('summary').filter({ hasText: 'paid' }).click()
    await page.getByLabel('Body').getByText(`note=${markup}`).waitFor()
    await page.getByLabel('Headers').getByText('x-secret: ***').waitFor()
    await page.getByText('Only its first 16 KiB are stored.').waitFor()
    expect(await page.locator('main').innerText()).not.toMatch(/margin|internal/)
    expect(await page.locator('img').count()).toBe(0)
    await expectReadable(page)
    await page.getByRole('link', { name: 'Settings' }).click()
    await page.getByText('may be signed with only the new secret at once').waitFor()
    expectClean(page)
  })

  it('can be used without a mouse', async () => {
    const page = await open()
    const press = async (...keys: string[]): Promise<void> => {
      for (const key of keys) await page.keyboard.press(key)
    }
    await page.getByRole('link', { name: /\/webhooks/ }).focus()
    await press('Enter')
    await page.getByRole('heading', { name: /\/webhooks/ }).waitFor()
    expect(await page.evaluate(() => document.activeElement?.tagName)).toBe('H1')
    // past the history, the test, the settings and the banner's button
    await button(page, 'Send undelivered events (1)').waitFor()
    await press('Tab', 'Tab', 'Tab', 'Tab', 'Tab', 'Enter')
    await page.getByRole('dialog', { name: 'Resend events' }).waitFor()
    await press('Escape')
    expect(await page.evaluate(() => document.activeElement?.textContent)).toBe('Resend events')
    await press('Tab', 'ArrowRight', 'ArrowRight', 'ArrowRight', 'ArrowRight')
    await expect.poll(() => page.locator('summary').count()).toBe(1)
    // past the search, its button and the filters
    await press('Tab', 'Tab', 'Tab', 'Tab', 'Tab', 'Enter')
    await page.getByText('Event data').waitFor()
    expectClean(page)
  })

  it.each([
    ['the list', () => '#/'],
    ['a new endpoint', () => '#/add'],
    ['an endpoint', () => `#/endpoints/${endpoints.good}`],
    ['its settings', () => `#/endpoints/${endpoints.good}/settings`],
    ['the event types', () => '#/types'],
  ])('%s can be read by everyone, in light and dark, on a phone and a screen', async (_, place) => {
    const page = await open({ theme: { accent: '#ffe000' } })
    await goTo(page, place())
    const choose = page.getByLabel('Only the types that I choose')
    if (await choose.isVisible()) await choose.check()
    const first = page.locator('summary').first()
    if (await first.isVisible()) await first.click()
    await page.getByRole('status', { name: 'Loading' }).waitFor({ state: 'detached' })
    await expectReadable(page, { always: true })
    expectClean(page)
  })
})
