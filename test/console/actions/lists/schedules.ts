import { expect } from 'vitest'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { PageAction } from '../support/page-action.ts'

const file = 'pages/schedules/schedules.tsx'

/** A schedule that sends to the queue of its name, and what others can do to it. */
function scheduleOf({ client: { schedules } }: TestConsole, name: string) {
  const settings = { target: { kind: 'queue', name }, cron: '0 3 1 1 *', data: 1 } as const
  const stored = async () => (await schedules.list()).schedules.find((one) => one.name === name)
  const theirs = { data: 'theirs', timeZone: 'Asia/Tokyo', catchUp: 'all' } as const
  return {
    stored,
    put: (paused = false) => schedules.put(name, { ...settings, paused }),
    async othersChange() {
      await schedules.put(name, { ...settings, ...theirs })
      return async () => expect(await stored()).toMatchObject(theirs)
    },
    async othersDelete() {
      await schedules.delete(name)
      return async () => expect(await stored()).toBeUndefined()
    },
  }
}

async function inList(site: TestConsole, name: string, label: string) {
  const schedule = scheduleOf(site, name)
  await schedule.put(label === 'Resume')
  const page = await site.open('/schedules')
  const press = button(page.getByRole('row', { name: new RegExp(`^${name} `) }), label)
  await press.waitFor()
  return { ...schedule, page, press }
}

export const actions: PageAction[] = [
  {
    name: 'schedules: add a schedule',
    file: 'pages/schedules/schedule-form.tsx',
    nobodyCan: { delete: 'it is not there yet' },
    async arrange(site, name) {
      const { stored, othersChange } = scheduleOf(site, name)
      const page = await site.open('/schedules?edit=%2B')
      await page.getByLabel('Name').fill(name)
      await page.getByRole('textbox', { name: 'Cron' }).fill('0 4 1 1 *')
      await page.getByLabel(/^Queue/).fill(name)
      return {
        page,
        press: button(page, 'Save'),
        done: page.getByText(/^Saved/),
        refused: page.getByText('Exists already'),
        times: async () => Number((await stored())?.cron === '0 4 1 1 *'),
        othersChange,
      }
    },
  },
  {
    name: 'schedules: edit a schedule',
    file: 'pages/schedules/schedule-form.tsx',
    async arrange(site, name) {
      const schedule = scheduleOf(site, name)
      await schedule.put()
      const page = await site.open(`/schedules?edit=${name}`)
      await page.getByRole('textbox', { name: 'Cron' }).fill('0 4 1 1 *')
      const times = async (): Promise<number> => Number((await schedule.stored())?.cron === '0 4 1 1 *')
      return { ...schedule, page, press: button(page, 'Save'), done: page.getByText(/^Saved/), times }
    },
  },
  {
    name: 'schedules: run now',
    file,
    async arrange(site, name) {
      const found = await inList(site, name, 'Run now')
      const queue = site.client.queue(name)
      await queue.configure({})
      return {
        ...found,
        done: found.page.getByText(`${name} ran.`),
        times: async () => (await queue.stats()).ready,
      }
    },
  },
  ...['Pause', 'Resume'].map((label): PageAction => ({
    name: `schedules: ${label.toLowerCase()}`,
    file,
    async arrange(site, name) {
      const found = await inList(site, name, label)
      return {
        ...found,
        done: found.page.getByText(`${name} is ${label.toLowerCase()}d.`),
        times: async () => Number((await found.stored())?.paused === (label === 'Pause')),
      }
    },
  })),
  {
    name: 'schedules: delete',
    file,
    nobodyCan: { change: 'a deleted schedule has nothing left to change' },
    async arrange(site, name) {
      const { page, press, stored, othersDelete } = await inList(site, name, 'Delete')
      await press.click()
      return {
        page,
        press: button(page.getByRole('dialog'), 'Delete'),
        done: page.getByText('Deleted.'),
        times: async () => Number((await stored()) === undefined),
        othersDelete,
      }
    },
  },
]
