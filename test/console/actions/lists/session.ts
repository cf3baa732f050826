import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import { button, openPage, openProfile } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { Arranged, PageAction } from '../support/page-action.ts'

/** The login with a new key in its field, in a profile that no other page shares. */
async function atLogin({ browser, client, url }: TestConsole, name: string) {
  const { id, key } = await client.keys.create({ name, scopes: ['read'] })
  const page = await openPage(await openProfile(browser))
  await page.goto(url)
  await page.getByLabel('API key').fill(key)
  const isLoggedIn = async (): Promise<boolean> => (await statusOfSession(page)) === 200
  const othersDelete: Arranged['othersDelete'] = async () => {
    await client.keys.revoke(id)
    return async () => expect(await isLoggedIn()).toBe(false)
  }
  return { id, page, isLoggedIn, othersDelete }
}

function statusOfSession(page: Page): Promise<number> {
  return page.evaluate(async () => (await fetch('/v1/session')).status)
}

export const actions: PageAction[] = [
  {
    name: 'session: log in',
    file: 'shell/login.tsx',
    async arrange(site, name) {
      const { id, page, isLoggedIn, othersDelete } = await atLogin(site, name)
      return {
        page,
        press: button(page, 'Log in'),
        done: page.getByText(`Key “${name}”`),
        refused: page.getByText('This key isn’t valid here.'),
        times: async () => Number(await isLoggedIn()),
        async othersChange() {
          await site.client.keys.update(id, { scopes: ['publish'] })
          return () => page.getByText('Scopes: publish').waitFor()
        },
        othersDelete,
      }
    },
  },
  {
    name: 'session: log out',
    file: 'shell/shell.tsx',
    nobodyCan: { change: 'a session has no settings' },
    async arrange(site, name) {
      const { page, isLoggedIn, othersDelete } = await atLogin(site, name)
      await button(page, 'Log in').click()
      await page.getByRole('heading', { name: 'Streams', exact: true }).waitFor()
      const times = async (): Promise<number> => Number(!(await isLoggedIn()))
      return { page, press: button(page, 'Log out'), done: button(page, 'Log in'), times, othersDelete }
    },
  },
]
