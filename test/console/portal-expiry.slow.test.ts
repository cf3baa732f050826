import type { Frame, Locator, Page } from 'playwright-core'
import { afterAll, describe, expect, it } from 'vitest'
import type { NewPortalLink } from '../../src/base/api/token.ts'
import { extent } from '../support/extent.ts'
import {
  button,
  expectClean,
  expectReadable,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import { startHost, type Host } from './support/host.ts'
import { fillPortal } from './support/portal.ts'

let site: TestConsole
let host: Host
let endpoints: { good: string; bad: string }

const returnUrl = 'https://shop.example/webhooks'
const hourMs = 3_600_000

async function linkFor(more: Partial<NewPortalLink> = {}): Promise<string> {
  const link = { tenant: 'acme', stream: 'events', language: 'en', returnUrl, ...more } as const
  return (await site.client.createPortalLink(link)).url
}

/** Something that a customer does, in two halves. */
interface Task {
  name: string
  place: () => string
  /** Returns the button that ends it. */
  begin(portal: Locator): Promise<Locator>
  /** What the portal says when it is done. */
  done: string | RegExp
}

async function inDialog(portal: Locator, opener: string, confirm = opener): Promise<Locator> {
  await button(portal, opener).click()
  return button(portal.getByRole('dialog'), confirm)
}

const good = (): string => `endpoints/${endpoints.good}`
const bad = (): string => `endpoints/${endpoints.bad}`
const settings = (): string => `${good()}/settings`

const inEachRun: Task[] = [
  {
    name: 'adding an endpoint',
    place: () => 'add',
    async begin(portal) {
      await portal.getByLabel('Endpoint URL').fill(`${site.world.receiver.url}/new`)
      await portal.getByLabel('Only the types that I choose').check()
      await portal.getByRole('checkbox', { name: /order\.shipped/ }).check()
      await portal.getByLabel('Secret headers').fill('x-key: 1')
      return button(portal, 'Add endpoint')
    },
    done: /^whsec_/,
  },
  {
    name: 'saving the settings, beside a new secret',
    place: settings,
    async begin(portal) {
      await (await inDialog(portal, 'New secret')).click()
      await portal.getByText(/^whsec_/).waitFor()
      await portal.getByLabel('Description').fill('Books')
      return button(portal, 'Save')
    },
    done: 'Saved.',
  },
  {
    name: 'sending a test event',
    place: good,
    async begin(portal) {
      const send = await inDialog(portal, 'Send test event', 'Send now')
      await portal.getByRole('dialog').getByLabel('Event type').selectOption('order.shipped')
      return send
    },
    done: 'It works',
  },
]

const inRelease: Task[] = [
  {
    name: 'making a secret',
    place: settings,
    begin: (portal) => inDialog(portal, 'New secret'),
    done: /^whsec_/,
  },
  {
    name: 'sending an event again that a search has found',
    place: good,
    async begin(portal) {
      await portal.getByRole('searchbox').fill('k0')
      await button(portal, 'Search').click()
      await portal.getByText('Results: 1').waitFor({ state: 'attached' })
      await portal.locator('summary').click()
      return button(portal, 'Send again')
    },
    done: 'Events queued for sending: 1.',
  },
  {
    name: 'retrying failed events',
    place: bad,
    begin: async (portal) => button(portal, /^Send undelivered events/),
    done: 'Events queued for sending',
  },
  {
    name: 'resending since a time',
    place: good,
    async begin(portal) {
      const send = await inDialog(portal, 'Resend events', 'Send again')
      await portal.getByRole('dialog').getByLabel('Time', { exact: true }).selectOption('Choose a time')
      await portal.getByRole('textbox', { name: 'Since' }).fill('2999-01-01T00:00')
      return send
    },
    done: 'There were no events',
  },
  { name: 'pausing', place: settings, begin: async (portal) => button(portal, 'Pause'), done: 'Resume' },
  {
    name: 'giving up an event',
    place: good,
    async begin(portal) {
      await site.client.stream('events').publish({ type: 'late', tenant: 'acme', data: 1 })
      await portal.locator('summary').getByText('late').click()
      return button(portal, 'Give up')
    },
    done: 'We have stopped trying.',
  },
  {
    name: 'resuming',
    place: good,
    begin: async (portal) => button(portal, 'Resume'),
    done: 'The pause has ended.',
  },
  {
    name: 'deleting',
    place: settings,
    begin: (portal) => inDialog(portal, 'Delete endpoint'),
    done: 'We call your server',
  },
]

/** What is typed and chosen, and the secrets, code and data that are shown. */
function contentOf(frame: Frame): Promise<unknown[]> {
  return frame.evaluate(() =>
    Array.from(document.querySelectorAll<HTMLInputElement>('h1, input, textarea, select, pre'), (one) =>
      one.type === undefined ? one.textContent : [one.value, one.checked],
    ),
  )
}

async function embed(link: string): Promise<{ page: Page; frame: Frame }> {
  host.show(`<!doctype html><title>App</title><iframe src="${link}" width="900" height="700"></iframe>
    <script>const told = []; addEventListener('message', ({ data }) => told.push(data))</script>`)
  const page = await openPage(await openProfile(site.browser))
  await page.goto(host.origin)
  const frame = page.frames()[1]!
  await frame.getByRole('heading', { name: 'Webhooks' }).waitFor()
  return { page, frame }
}

const give = (page: Page, link: string): Promise<void> =>
  page.locator('iframe').evaluate((frame: HTMLIFrameElement, url) => void (frame.src = url), link)

describe.skipIf(!hasBrowser)('a portal whose link expires', { timeout }, () => {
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

  it('keeps what each task has typed or shown, tells its host, and goes on with a new link', async () => {
    const { page, frame } = await embed(await linkFor())
    const portal = frame.locator('body')
    const notice = frame.getByRole('alert').filter({ hasText: 'This page has expired' })
    for (const { name, place, begin, done } of extent(inEachRun, [...inEachRun, ...inRelease])) {
      await frame.evaluate((hash) => void (location.hash = hash), '#/types')
      await frame.getByRole('heading', { name: 'Event types' }).waitFor()
      await frame.evaluate((hash) => void (location.hash = hash), `#/${place()}`)
      const end = await begin(portal)
      await end.waitFor()
      const before = await contentOf(frame)
      site.passTime(hourMs)
      await end.press('Enter')
      expect(await notice.getByRole('link', { name: /shop\.example/ }).getAttribute('href')).toBe(returnUrl)
      expect([name, await contentOf(frame)]).toEqual([name, before])
      expect([name, await portal.innerText()]).toEqual([name, expect.not.stringContaining('did not work')])
      expect([name, await end.isDisabled()]).toEqual([name, true])
      await expect.poll(() => page.evaluate('told')).toEqual([{ type: 'millrace:expired' }])

      await page.evaluate('told.pop()')
      await give(page, await linkFor())
      await notice.waitFor({ state: 'detached' })
      expect([name, await contentOf(frame)]).toEqual([name, before])
      await end.click()
      await portal.getByText(done).first().waitFor()
    }
    expectClean(page)
  })

  it('keeps nothing for a link with another tenant or other rights, and ignores the same link', async () => {
    const expired = await linkFor({ tenant: 'globex' })
    site.passTime(hourMs)
    const { page, frame } = await embed(await linkFor())
    await frame.getByRole('link', { name: 'Add endpoint' }).click()
    await frame.getByLabel('Endpoint URL').waitFor()
    await give(page, await linkFor({ readOnly: true }))
    await frame.getByRole('heading', { name: 'Webhooks' }).waitFor()

    await give(page, expired)
    await frame.getByRole('heading', { name: 'This page has expired' }).waitFor()
    expect(await frame.locator('body').innerText()).not.toContain('Billing')
    const asked: unknown[] = []
    page.on('request', (request) => {
      if (request.url().endsWith('/session')) asked.push(request.headers().authorization)
    })
    const valid = await linkFor({ tenant: 'globex' })
    for (const link of [expired, valid]) {
      const entries = await page.evaluate(() => history.length)
      await give(page, link)
      await frame.waitForFunction((before) => history.length > before && location.hash === '#/', entries)
    }
    await frame.getByText('No endpoints yet').waitFor()
    expect(new Set(asked)).toEqual(new Set([`Bearer ${valid.split('#token=')[1]}`]))

    // the entry of the first customer, which has the same address
    const tokenOfEntry = await frame.evaluate(
      () =>
        new Promise((resolve) => {
          addEventListener('popstate', () => resolve(history.state.token))
          history.go(-3)
        }),
    )
    expect(valid).toContain(`#token=${String(tokenOfEntry)}`)
    expectClean(page)
  })

  it('notices by itself, and keeps its language, colours and way back, also after a reload', async () => {
    const page = await openPage(await openProfile(site.browser))
    await page.goto(await linkFor({ language: 'de', theme: { scheme: 'dark' } }))
    await page.getByRole('link', { name: 'Endpunkt hinzufügen' }).click()
    await page.getByLabel('URL des Endpunkts').waitFor()
    site.passTime(hourMs)
    const notice = page.getByText('Diese Seite ist abgelaufen')
    // as when somebody comes back to the tab
    await expect
      .poll(() =>
        page.evaluate(() => dispatchEvent(new Event('visibilitychange'))).then(() => notice.count()),
      )
      .toBe(1)
    await expectReadable(page)
    await page.emulateMedia({ colorScheme: 'light' })
    await page.reload()
    await notice.waitFor()
    await expect
      .poll(() => page.evaluate(() => getComputedStyle(document.body).backgroundColor))
      .toBe('rgb(19, 24, 25)')
    const wayBack = page.getByRole('link', { name: 'Weiter bei shop.example' })
    expect(await wayBack.evaluate(({ href, target }: HTMLAnchorElement) => [href, target])).toEqual([
      returnUrl,
      '_blank',
    ])
    expectClean(page)
  })
})
