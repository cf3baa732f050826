import { button } from '../../support/browser.ts'
import type { PageAction } from '../support/page-action.ts'

export const actions: PageAction[] = [
  {
    name: 'streams: publish an event',
    file: 'pages/stream/publish.tsx',
    nobodyCan: { change: 'an event changes nothing that is there', delete: 'a stream cannot be deleted' },
    async arrange({ client, open }, id) {
      const stream = client.stream(id)
      await stream.publish({ type: 'first', data: 1 })
      const page = await open(`/streams/${id}`)
      await button(page, /^Publish/).click()
      const dialog = page.getByRole('dialog')
      await dialog.getByLabel('Type').fill('second')
      return {
        page,
        press: button(dialog, 'Publish'),
        done: page.getByText(/^Published/),
        times: async () => (await stream.search({ types: ['second'] })).events.length,
      }
    },
  },
]
