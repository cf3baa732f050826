import { expect } from 'vitest'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { Arranged, PageAction } from '../support/page-action.ts'

const github = { provider: 'github', secret: 'a-secret-of-github' } as const

async function read({ client }: TestConsole, id: string) {
  return (await client.sources.list()).sources.find(({ name }) => name === id)
}

/** The page with a source, which somebody else may delete. */
async function openSource(site: TestConsole, id: string) {
  await site.client.sources.put(id, github)
  const page = await site.open('/sources')
  const othersDelete: Arranged['othersDelete'] = async () => {
    await site.client.sources.delete(id)
    return async () => expect(await read(site, id)).toBeUndefined()
  }
  return { page, panel: page.getByRole('region', { name: id, exact: true }), othersDelete }
}

export const actions: PageAction[] = [
  {
    name: 'sources: add a source',
    file: 'pages/sources/source-form.tsx',
    nobodyCan: { delete: 'it is not there yet' },
    async arrange(site, id) {
      const page = await site.open('/sources')
      await button(page, 'Add source').first().click()
      await page.locator('[name=source]').fill(id)
      await page.locator('[name=secret]').fill('whsec_mine')
      return {
        page,
        press: button(page, 'Save'),
        done: page.getByText('Saved.'),
        refused: page.getByText('Exists already.'),
        times: async () => Number((await read(site, id))?.provider === 'stripe'),
        async othersChange() {
          await site.client.sources.put(id, github)
          return async () => expect(await read(site, id)).toMatchObject({ provider: 'github' })
        },
      }
    },
  },
  {
    name: 'sources: change a source',
    file: 'pages/sources/source-form.tsx',
    async arrange(site, id) {
      const { page, panel, othersDelete } = await openSource(site, id)
      await button(panel, 'Change').click()
      await page.locator('[name=secret]').fill(github.secret)
      await page.locator('[name=stream]').fill('mine')
      return {
        page,
        press: button(page, 'Save'),
        done: page.getByText('Saved.'),
        times: async () => Number((await read(site, id))?.stream === 'mine'),
        async othersChange() {
          const theirs = { provider: 'shopify', tenant: id } as const
          await site.client.sources.put(id, { ...github, ...theirs })
          return async () => expect(await read(site, id)).toMatchObject({ ...theirs, stream: 'mine' })
        },
        othersDelete,
      }
    },
  },
  {
    name: 'sources: delete a source',
    file: 'pages/sources/source-panel.tsx',
    nobodyCan: { change: 'it is deleted with any change' },
    async arrange(site, id) {
      const { page, panel, othersDelete } = await openSource(site, id)
      await button(panel, 'Delete').click()
      return {
        page,
        press: button(page.getByRole('dialog'), 'Delete'),
        done: page.getByText('Deleted.', { exact: true }),
        times: async () => Number((await read(site, id)) === undefined),
        othersDelete,
      }
    },
  },
]
