import { describe, expect, it } from 'vitest'
import { createClient } from '../../src/client/client.ts'
import {
  expectAccessible,
  expectClean,
  expectReadable,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole
let id: string
const place = { tenant: 'acme', stream: 'events' }
const keyName = '<b>support</b> desk'

describe.skipIf(!hasBrowser)("an endpoint's history, in a browser", { timeout }, () => {
  useConsole(async (started) => {
    site = started
    const { key } = await site.client.keys.create({ name: keyName, scopes: ['manage'] })
    const link = await site.client.createPortalLink(place)
    const portal = createClient({ url: site.url, key: /mr_token_[\w.-]+/.exec(link.url)![0] })
    const { url } = site.world.receiver
    ;({ id } = await portal.webhooks.create({ ...place, url }))
    await site.client.webhooks.update(id, { rateLimit: 5, timeoutMs: 5000 })
    await createClient({ url: site.url, key }).webhooks.pause(id)
    await portal.webhooks.resume(id)
    await portal.webhooks.update(id, { url: `${url}/new`, types: ['order.*'] })
  })

  it('shows an operator who has done what', async () => {
    const { url } = site.world.receiver
    const page = await site.open(`/webhooks/${id}`)
    await page.getByRole('link', { name: 'History' }).press('Enter')
    await expect
      .poll(() => page.locator('td + td').allInnerTexts())
      .toEqual(
        [
          [`Changed: URL, Event types\nFrom ${url}/\nTo ${url}/new`, 'Portal link (customer)'],
          ['Resumed', 'Portal link (customer)'],
          ['Paused', `API key ${keyName}`],
          [expect.stringContaining('Requests per second'), 'API key root'],
          [`Created\nWith ${url}/`, 'Portal link (customer)'],
        ].flat(),
      )
    await expectAccessible(page)
    await expectReadable(page)
    expectClean(page)
  })

  it.for([
    ['en', 'History', /Paused.*By the sender/],
    ['de', 'Änderungsverlauf', /Pausiert.*Vom Absender/],
    ['es', 'Historial de cambios', /Pausado.*Por el remitente/],
    ['fr', 'Historique des modifications', /Mis en pause.*Par l’expéditeur/],
  ] as const)(
    "W21: shows it to the customer in %s, without the operator's keys",
    async ([language, name, pause]) => {
      const page = await openPage(await openProfile(site.browser))
      await page.goto((await site.client.createPortalLink({ ...place, language, readOnly: true })).url)
      await page.getByRole('link', { name: '/new' }).click()
      await page.getByRole('link', { name }).press('Enter')
      const history = page.getByRole('region', { name })
      expect(await history.getByRole('listitem').nth(2).textContent()).toMatch(pause)
      expect(await history.textContent()).not.toMatch(/support|root|rateLimit/)
      await expectAccessible(page)
      await expectReadable(page)
      expectClean(page)
    },
  )
})
