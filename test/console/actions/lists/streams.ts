import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import { appWith } from '../../../app/support/apps.ts'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { Arranged, PageAction } from '../support/page-action.ts'

const staysThere = { delete: 'a stream cannot be deleted' }
const declared = { delete: "an app's consumer is only removed from its code" }

/** Returns the offsets of five events. */
async function fill({ client }: TestConsole, id: string): Promise<number[]> {
  const events = [1, 2, 3, 4, 5].map((data) => ({ type: 'paid', data }))
  return (await client.stream(id).publishMany(events)).offsets
}

/** Somebody else sets another field of the retention. */
async function typeRetention(site: TestConsole, id: string, count: number): Promise<Omit<Arranged, 'press'>> {
  await fill(site, id)
  const stream = site.client.stream(id)
  const page = await site.open(`/streams/${id}/settings`)
  await page.getByLabel('Newest events').fill(String(count))
  return {
    page,
    done: page.getByText('Saved.'),
    times: async () => Number((await stream.info()).retention.count === count),
    async othersChange() {
      await stream.configure({ keepUnread: true })
      return async () => expect((await stream.info()).retention).toMatchObject({ keepUnread: true, count })
    },
  }
}

/** The dialog of the type `paid`, which exists unless it is to be added. */
async function openType({ client, open }: TestConsole, id: string, isNew = false) {
  const { eventTypes } = client
  await eventTypes.set(id, isNew ? 'other' : 'paid', { description: 'Old' })
  const page = await open(`/streams/${id}/types`)
  await button(page, isNew ? 'Describe a type' : 'paid').click()
  const read = async () => (await eventTypes.list(id)).find(({ type }) => type === 'paid')
  const othersDelete: Arranged['othersDelete'] = async () => {
    await eventTypes.remove(id, 'paid')
    return async () => expect(await read()).toBeUndefined()
  }
  return { page, dialog: page.getByRole('dialog'), read, othersDelete }
}

/** The readers' page with a consumer that the second event blocks. */
async function openBlocked(site: TestConsole, id: string) {
  const offsets = await fill(site, id)
  const seen = { events: [] as unknown[], failures: 0, resets: 0 }
  const app = appWith({ DATABASE_URL: site.world.url })
  app.consumer(
    id,
    {
      on: { stream: id, types: ['paid'] },
      batchSize: 1,
      maxAttempts: 1,
      backoff: { baseMs: 3_600_000 },
      reset: () => void (seen.resets += 1),
    },
    ({ events: [event] }) => {
      if (event!.data !== 2) return void seen.events.push(event!.data)
      seen.failures += 1
      throw new Error('cannot book it')
    },
  )
  await app.start()
  const page = await site.open(`/streams/${id}/readers`)
  await page.getByText(/It tries again in /).waitFor()
  const othersChange: Arranged['othersChange'] = async () => {
    await site.client.stream(id).consumer(id).save(offsets[1]!)
    await expect.poll(() => seen.events, { timeout: 30_000 }).toEqual([1, 3, 4, 5])
    return async () => expect(seen.events).toEqual([1, 3, 4, 5])
  }
  return { page, seen, othersChange }
}

const inDialog = (page: Page, name: string) => button(page.getByRole('dialog'), name)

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
  {
    name: 'streams: set a retention that deletes nothing',
    file: 'pages/stream/retention-form.tsx',
    nobodyCan: staysThere,
    async arrange(site, id) {
      const arranged = await typeRetention(site, id, 100)
      return { ...arranged, press: button(arranged.page, 'Save') }
    },
  },
  {
    name: 'streams: set a retention that deletes events',
    file: 'pages/stream/retention-form.tsx',
    nobodyCan: staysThere,
    async arrange(site, id) {
      const arranged = await typeRetention(site, id, 2)
      await button(arranged.page, 'Save').click()
      await arranged.page.getByText('Delete 3 events?').waitFor()
      return { ...arranged, press: inDialog(arranged.page, 'Save and delete') }
    },
  },
  {
    name: 'streams: open a stream to agents',
    file: 'pages/stream/settings.tsx',
    nobodyCan: staysThere,
    async arrange(site, id) {
      await fill(site, id)
      const stream = site.client.stream(id)
      const page = await site.open(`/streams/${id}/settings`)
      await page.getByRole('switch').waitFor()
      return {
        page,
        press: page.getByRole('switch'),
        done: page.getByText('Agents can subscribe now.'),
        times: async () => Number((await stream.info()).agents),
        async othersChange() {
          await stream.configure({ count: 100 })
          return async () => expect((await stream.info()).retention.count).toBe(100)
        },
      }
    },
  },
  {
    name: 'streams: erase an event',
    file: 'pages/stream/inspector.tsx',
    nobodyCan: { change: 'an event never changes' },
    async arrange(site, id) {
      const [offset] = await fill(site, id)
      const stream = site.client.stream(id)
      const page = await site.open(`/streams/${id}?event=${offset}`)
      await button(page, 'Erase event').click()
      const times = async () => 5 - (await stream.read()).events.length
      return {
        page,
        press: inDialog(page, 'Erase'),
        done: page.getByText(/(was|is being) erased\./),
        times,
        async othersDelete() {
          await stream.erase([offset!])
          return async () => expect(await times()).toBe(1)
        },
      }
    },
  },
  {
    name: 'streams: describe a type',
    file: 'pages/stream/type-form.tsx',
    nobodyCan: { delete: 'it is not there yet' },
    async arrange(site, id) {
      const { page, dialog, read } = await openType(site, id, true)
      await dialog.getByRole('textbox', { name: 'Type' }).fill('paid')
      await dialog.getByLabel('Description').fill('Mine')
      return {
        page,
        press: button(dialog, 'Save'),
        done: page.getByText('Saved.'),
        refused: dialog.getByText('Exists already.'),
        times: async () => Number((await read())?.description === 'Mine'),
        async othersChange() {
          await site.client.eventTypes.set(id, 'paid', { description: 'Theirs' })
          return async () => expect(await read()).toMatchObject({ description: 'Theirs' })
        },
      }
    },
  },
  {
    name: 'streams: change a type',
    file: 'pages/stream/type-form.tsx',
    async arrange(site, id) {
      const { page, dialog, read, othersDelete } = await openType(site, id)
      await dialog.getByLabel('Description').fill('Mine')
      return {
        page,
        press: button(dialog, 'Save'),
        done: page.getByText('Saved.'),
        times: async () => Number((await read())?.description === 'Mine'),
        async othersChange() {
          const theirs = { version: '2', schema: { type: 'integer' } }
          await site.client.eventTypes.set(id, 'paid', { description: 'Old', ...theirs })
          return async () => expect(await read()).toMatchObject({ description: 'Mine', ...theirs })
        },
        othersDelete,
      }
    },
  },
  {
    name: 'streams: remove a type',
    file: 'pages/stream/type-form.tsx',
    nobodyCan: { change: 'it is removed with any change' },
    async arrange(site, id) {
      const { page, dialog, read, othersDelete } = await openType(site, id)
      return {
        page,
        press: button(dialog, 'Remove this type'),
        done: page.getByText(/^Removed\./),
        times: async () => Number((await read()) === undefined),
        othersDelete,
      }
    },
  },
  {
    name: 'streams: delete a consumer',
    file: 'parts/delete-consumer.tsx',
    async arrange(site, id) {
      const offsets = await fill(site, id)
      const stream = site.client.stream(id)
      const consumer = stream.consumer('billing')
      await consumer.save(offsets[2]!)
      const page = await site.open(`/streams/${id}/readers`)
      await button(page, 'Delete the consumer billing').click()
      await page.getByText('It has yet to read 2 events.').waitFor()
      const times = async () => 1 - (await stream.info()).consumers.length
      return {
        page,
        press: inDialog(page, 'Delete consumer'),
        done: page.getByText('Deleted billing.'),
        times,
        async othersChange() {
          await consumer.seek(0)
          return async () => {
            await page.getByText('It has yet to read 5 events.').waitFor()
            expect(await times()).toBe(0)
          }
        },
        async othersDelete() {
          await consumer.delete()
          return async () => expect(await times()).toBe(1)
        },
      }
    },
  },
  {
    name: "streams: retry an app's consumer",
    file: 'pages/stream/app-consumer.tsx',
    nobodyCan: declared,
    async arrange(site, id) {
      const { page, seen, othersChange } = await openBlocked(site, id)
      return {
        page,
        press: button(page, 'Try now'),
        done: page.getByText(`Trying ${id} again.`),
        times: async () => seen.failures - 1,
        othersChange,
      }
    },
  },
  {
    name: "streams: skip the event that blocks an app's consumer",
    file: 'pages/stream/app-consumer.tsx',
    nobodyCan: declared,
    async arrange(site, id) {
      const { page, seen, othersChange } = await openBlocked(site, id)
      await button(page, 'Skip this event').click()
      return {
        page,
        press: inDialog(page, 'Skip event'),
        done: page.getByText(/Skipped event|is already past event/),
        times: async () => seen.events.filter((data) => data === 3).length,
        othersChange,
      }
    },
  },
  {
    name: "streams: rebuild an app's consumer",
    file: 'pages/stream/app-consumer.tsx',
    nobodyCan: { ...declared, change: 'a rebuild begins anew, wherever the consumer is' },
    async arrange(site, id) {
      const { page, seen } = await openBlocked(site, id)
      const before = seen.resets
      await button(page, `Rebuild the consumer ${id}`).click()
      await page.getByText(/runs again for 5 events/).waitFor()
      return {
        page,
        press: inDialog(page, 'Rebuild'),
        done: page.getByText(`Rebuilding ${id}.`),
        times: async () => seen.resets - before,
      }
    },
  },
]
