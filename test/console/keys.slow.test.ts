import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import type { NewKey } from '../../src/base/api/key.ts'
import { extent } from '../support/extent.ts'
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

const all: NewKey['scopes'] = ['publish', 'read', 'work', 'manage']
const work = 'Jobs, Queues, Schedules, Locks, Workers'

/** What the key is, the heading of its first page, its menu, and what the shell says of it. */
const kinds: [kind: string, key: Omit<NewKey, 'name'>, first: string, menu: string, said: string][] = [
  ['reads', { scopes: ['read'] }, 'Streams', `Streams, ${work}`, 'Key “reads” Scopes: read'],
  ['manages', { scopes: ['manage'] }, 'Webhooks', 'Webhooks, Tenants, API keys', 'Scopes: manage'],
  ['publishes', { scopes: ['publish'] }, 'Your key', '', 'Key “publishes” Scopes: publish'],
  ['has a prefix', { scopes: all, streamPrefix: 'shop.' }, 'Streams', 'Streams', 'begin with “shop.”'],
  ['manages a prefix', { scopes: ['manage'], streamPrefix: 'shop.' }, 'Your key', '', 'begin with “shop.”'],
  [
    'has a tenant',
    { scopes: all, tenant: 'acme', streams: ['shop.orders'] },
    'Webhooks',
    'Webhooks, API keys',
    'Tenant: acme Streams: shop.orders',
  ],
  [
    'has a tenant and a prefix',
    { scopes: ['manage'], tenant: 'acme', streamPrefix: 'shop.' },
    'Webhooks',
    'Webhooks, API keys',
    'Tenant: acme Streams that begin with “shop.”',
  ],
  [
    'reads for a tenant',
    { scopes: ['read'], tenant: 'acme', streams: ['shop.orders'] },
    'Your key',
    '',
    'An API key Scopes: read Tenant: acme',
  ],
]

async function logIn(page: Page, key: NewKey): Promise<void> {
  await page.getByLabel('API key').fill((await site.client.keys.create(key)).key)
  await page.keyboard.press('Enter')
}

async function atLogin(path = '/'): Promise<Page> {
  const page = await openPage(await openProfile(site.browser))
  await page.goto(`${site.url}${path}`)
  return page
}

async function opens(page: Page, name: string): Promise<void> {
  await page.getByRole('heading', { level: 1, name, exact: true }).waitFor()
  await loaded(page)
}

describe.skipIf(!hasBrowser)('API keys in the console', { timeout }, () => {
  useConsole(async (started) => {
    site = started
    for (const stream of ['shop.orders', 'other'])
      await site.client.stream(stream).publish({ type: 'a', data: 1 })
  })

  it.for(extent(kinds.slice(2, 4), kinds))(
    'a key that %s is only offered pages that it may see',
    async ([name, key, first, menu, said]) => {
      const page = await atLogin()
      const refused: string[] = []
      page.on('response', (answer) => [403, 404].includes(answer.status()) && refused.push(answer.url()))
      await logIn(page, { name, ...key })
      await opens(page, first)
      const access = await page.getByRole('region', { name: 'Your access' }).innerText()
      expect(access.replaceAll(/\s+/g, ' ')).toContain(said)
      const links = page.getByRole('navigation', { name: 'Main' }).locator('a:not(:has(img))')
      const labels = menu === '' ? [] : menu.split(', ')
      expect((await links.allTextContents()).toSorted()).toEqual(labels.toSorted())
      for (const label of labels) {
        // it may be under "More features"
        await links.filter({ hasText: label }).dispatchEvent('click')
        await opens(page, label)
      }
      expect(refused).toEqual([])
      expectClean(page)
    },
  )

  it('the next key after a logout opens on its own first page, and a prefix lists only its streams', async () => {
    const page = await atLogin('/keys')
    await logIn(page, { name: 'first', scopes: ['manage'] })
    await opens(page, 'API keys')
    await button(page, 'Log out').click()
    await logIn(page, { name: 'second', scopes: ['read'], streamPrefix: 'shop.' })
    await page.getByRole('link', { name: 'shop.orders' }).click()
    await opens(page, 'shop.orders')
    await page.getByRole('main').getByRole('link', { name: 'Streams' }).click()
    await opens(page, 'Streams')
    expect(await page.getByRole('table').getByRole('link').allInnerTexts()).toEqual(['shop.orders'])
    await expectReadable(page)
  })

  it('a new key stays through stray keys, clicks and the back button', async () => {
    const page = await site.open('/streams')
    await page.getByRole('link', { name: 'API keys' }).click()
    await button(page, 'Create key').first().click()
    await page.getByLabel('What it is for').fill('Checkout')
    await page.keyboard.press('Enter')
    const key = page.getByText(/^mr_key_/)
    await key.waitFor()
    for (const stray of ['Enter', 'Escape', 'Space']) await page.keyboard.press(stray)
    await page.mouse.click(5, 5)
    await page.evaluate(() => history.back())
    await expectReadable(page, { always: true })
    expect(await key.count()).toBe(1)
    await button(page, 'Done').click()
    await key.waitFor({ state: 'detached' })
    await opens(page, 'API keys')
    expectClean(page)
  })
})
