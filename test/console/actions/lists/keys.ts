import { expect } from 'vitest'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { PageAction } from '../support/page-action.ts'

/** A tenant's key, and the dialog behind a button of its row. */
async function withKey({ client, open }: TestConsole, name: string, label: string) {
  const { id } = await client.keys.create({
    name,
    scopes: ['publish', 'manage'],
    tenant: name,
    streams: ['a', 'b'],
  })
  const stored = async () => (await client.keys.list({ tenant: name })).keys[0]
  const page = await open('/keys')
  await button(page.getByRole('row', { name: new RegExp(`^${name} `) }), label).click()
  async function othersDelete() {
    await client.keys.revoke(id)
    return async () => {
      expect(await stored()).toBeUndefined()
      await page.getByRole('cell', { name, exact: true }).first().waitFor({ state: 'detached' })
    }
  }
  return { id, page, dialog: page.getByRole('dialog'), stored, othersDelete }
}

export const actions: PageAction[] = [
  {
    name: 'keys: create a key',
    file: 'pages/keys/keys.tsx',
    nobodyCan: { change: 'keys can share a name', delete: 'it is not there yet' },
    async arrange({ client, open }, name) {
      const page = await open('/keys')
      await button(page, 'Create key').first().click()
      await page.getByLabel('What it is for').fill(name)
      return {
        page,
        press: button(page, 'Create'),
        done: page.getByText(/^mr_key_/),
        times: async () => (await client.keys.list()).keys.filter((key) => key.name === name).length,
      }
    },
  },
  {
    name: 'keys: edit a key',
    file: 'pages/keys/edit-key.tsx',
    async arrange(site, name) {
      const { id, page, dialog, stored, othersDelete } = await withKey(site, name, 'Edit')
      await dialog.getByRole('checkbox', { name: 'read' }).check()
      await dialog.getByLabel('Only these streams').fill('a, b, c')
      return {
        page,
        press: button(dialog, 'Save'),
        done: page.getByText('Saved.'),
        times: async () => Number((await stored())?.scopes.includes('read') === true),
        async othersChange() {
          await site.client.keys.update(id, { scopes: ['publish'], streams: ['b'] })
          return async () =>
            expect(await stored()).toMatchObject({ scopes: ['publish', 'read'], streams: ['b', 'c'] })
        },
        othersDelete,
      }
    },
  },
  {
    name: 'keys: revoke a key',
    file: 'pages/keys/keys.tsx',
    nobodyCan: { change: 'a revoked key has nothing left to change' },
    async arrange(site, name) {
      const { page, dialog, stored, othersDelete } = await withKey(site, name, 'Revoke')
      const times = async (): Promise<number> => Number((await stored()) === undefined)
      return { page, press: button(dialog, 'Revoke'), done: page.getByText('Revoked.'), times, othersDelete }
    },
  },
]
