import { expect } from 'vitest'
import type { QueueChange } from '../../../../src/base/api/queue.ts'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { PageAction } from '../support/page-action.ts'

const staysThere = { delete: 'a queue cannot be deleted' }

/** A queue's page, and a change of its limits by somebody else. */
async function onQueue({ client, open }: TestConsole, name: string, view = '', settings: QueueChange = {}) {
  const queue = client.queue(name)
  await queue.configure(settings)
  const page = await open(`/queues/${name}${view}`)
  await page.getByRole('link', { name: 'Settings' }).waitFor()
  async function othersChange() {
    const theirs = { keyConcurrency: 7, startLimit: { starts: 5, perMs: 60_000 } }
    await queue.configure(theirs)
    return async () => expect(await queue.stats()).toMatchObject(theirs)
  }
  return { queue, page, othersChange }
}

/** The dialog of a delayed message. */
async function onMessage(site: TestConsole, name: string) {
  const { id } = await site.client.queue(name).send({ data: 1, type: 'call', delayMs: 3_600_000 })
  const { queue, page } = await onQueue(site, name)
  await button(page, 'call').click()
  await button(page, 'Run now').waitFor()
  async function othersDelete() {
    await queue.cancel(id)
    return async () => {
      await button(page, 'Cancel message').waitFor({ state: 'detached' })
      expect(await queue.stats()).toMatchObject({ ready: 0, delayed: 0 })
    }
  }
  return { id, queue, page, othersDelete }
}

/** Two dead letters, both selected. Others add a third, which has to stay. */
async function onDeadLetters(site: TestConsole, name: string) {
  const queue = site.client.queue(name)
  async function kill(length: number): Promise<void> {
    await queue.sendMany(Array.from({ length }, () => ({ data: length })))
    const { messages } = await queue.claim({ limit: length })
    await queue.fail(messages.map((message) => ({ ...message, reason: 'down' })))
  }
  await kill(2)
  const { page } = await onQueue(site, name, '/dead')
  await page.getByRole('checkbox', { name: 'Select all' }).check()
  const left = async (): Promise<unknown[]> => (await queue.deadLetters()).dead.map(({ data }) => data)
  return {
    queue,
    page,
    left,
    async othersChange() {
      await kill(1)
      return async () => expect(await left()).toEqual([1])
    },
    async othersDelete() {
      await queue.purge()
      return async () => expect(await queue.stats()).toMatchObject({ ready: 0, dead: 0 })
    },
  }
}

export const actions: PageAction[] = [
  {
    name: 'queues: send a message',
    file: 'pages/queue/send.tsx',
    nobodyCan: staysThere,
    async arrange(site, name) {
      const { queue, page, othersChange } = await onQueue(site, name)
      await button(page, 'Send message').click()
      const times = async (): Promise<number> => (await queue.stats()).ready
      return {
        page,
        press: button(page, 'Send'),
        done: page.getByText(/^Sent as message/),
        times,
        othersChange,
      }
    },
  },
  ...[true, false].map((paused): PageAction => ({
    name: `queues: ${paused ? 'pause' : 'resume'}`,
    file: 'pages/queue/pause-button.tsx',
    nobodyCan: staysThere,
    async arrange(site, name) {
      const { queue, page, othersChange } = await onQueue(site, name, '', { paused: !paused })
      return {
        page,
        press: button(page, paused ? 'Pause' : 'Resume'),
        done: page.getByText(paused ? 'Paused. Messages' : 'Resumed.'),
        times: async () => Number((await queue.stats()).paused === paused),
        othersChange,
      }
    },
  })),
  {
    name: 'queues: save a target and a limit',
    file: 'pages/queue/settings.tsx',
    nobodyCan: staysThere,
    async arrange(site, name) {
      const { queue, page, othersChange } = await onQueue(site, name, '/settings')
      await page.getByLabel('Target', { exact: true }).fill(`${site.world.receiver.url}/${name}`)
      await page.getByLabel('Rate limit', { exact: true }).fill('3')
      const times = async (): Promise<number> => Number((await queue.stats()).rateLimit === 3)
      return { page, press: button(page, 'Save'), done: page.getByText(/^whsec_/), times, othersChange }
    },
  },
  {
    name: 'queues: save the timeout of a target',
    file: 'pages/queue/settings.tsx',
    async arrange(site, name) {
      const { url } = site.world.receiver
      const { queue, page } = await onQueue(site, name, '/settings', { target: { url } })
      await page.getByLabel('Timeout').fill('5')
      const targetOf = async () => (await queue.stats()).target
      return {
        page,
        press: button(page, 'Save'),
        done: page.getByText('Saved.'),
        refused: page.getByText('Needs a target'),
        times: async () => Number((await targetOf())?.timeoutMs === 5_000),
        async othersChange() {
          await queue.configure({ target: { url: `${url}/theirs` } })
          return async () => expect(await targetOf()).toEqual({ url: `${url}/theirs`, timeoutMs: 5_000 })
        },
        async othersDelete() {
          await queue.configure({ target: null })
          return async () => expect(await targetOf()).toBeNull()
        },
      }
    },
  },
  {
    name: 'queues: run a message now',
    file: 'pages/queue/messages.tsx',
    async arrange(site, name) {
      const { id, queue, page, othersDelete } = await onMessage(site, name)
      return {
        page,
        press: button(page, 'Run now'),
        done: page.getByText('The message is due now.'),
        times: async () => (await queue.stats()).ready,
        async othersChange() {
          await queue.update(id, { data: 'theirs' })
          return async () => expect(await queue.get(id)).toMatchObject({ data: 'theirs' })
        },
        othersDelete,
      }
    },
  },
  {
    name: 'queues: cancel a message',
    file: 'pages/queue/messages.tsx',
    async arrange(site, name) {
      const { id, queue, page, othersDelete } = await onMessage(site, name)
      return {
        page,
        press: button(page, 'Cancel message'),
        done: page.getByText('Message deleted.'),
        times: async () => 1 - (await queue.stats()).delayed,
        async othersChange() {
          await queue.update(id, { delayMs: 0 })
          await queue.claim()
          return async () => expect(await queue.stats()).toMatchObject({ leased: 1 })
        },
        othersDelete,
      }
    },
  },
  {
    name: 'queues: send dead letters again',
    file: 'pages/queue/dead-letters.tsx',
    async arrange(site, name) {
      const found = await onDeadLetters(site, name)
      const { queue, page } = found
      const times = async (): Promise<number> => (await queue.stats()).ready / 2
      return { ...found, press: button(page, 'Send again'), done: page.getByText('Sent again: 2.'), times }
    },
  },
  {
    name: 'queues: delete dead letters',
    file: 'pages/queue/dead-letters.tsx',
    async arrange(site, name) {
      const found = await onDeadLetters(site, name)
      const { page, left } = found
      await button(page, 'Delete').click()
      return {
        ...found,
        press: button(page.getByRole('dialog', { name: 'Delete 2 dead letters?' }), 'Delete'),
        done: page.getByText('Deleted 2.'),
        times: async () => Number(!(await left()).includes(2)),
      }
    },
  },
  {
    name: 'queues: bind a queue to a topic',
    file: 'pages/topics/bind-queue.tsx',
    nobodyCan: { change: 'a binding has no settings', delete: 'it is not there yet' },
    async arrange({ client, open }, name) {
      const page = await open('/topics')
      await page.getByText(/^(No topics yet|Name)$/).waitFor()
      await button(page, 'Bind a queue').first().click()
      await page.getByRole('textbox', { name: 'Topic' }).fill(name)
      await page.getByRole('textbox', { name: 'Queue' }).fill(name)
      const times = async (): Promise<number> => (await client.topic(name).queues()).queues.length
      return { page, press: button(page, 'Bind'), done: page.getByText('now receives'), times }
    },
  },
  {
    name: 'queues: unbind a queue',
    file: 'pages/topics/topics.tsx',
    nobodyCan: { change: 'a binding has no settings' },
    async arrange({ client, open }, name) {
      const topic = client.topic(name)
      await topic.bind(name)
      const page = await open('/topics')
      await button(page, name).click()
      await button(page, 'Unbind').waitFor()
      const times = async (): Promise<number> => 1 - (await topic.queues()).queues.length
      async function othersDelete() {
        await topic.unbind(name)
        return async () => expect(await times()).toBe(1)
      }
      return { page, press: button(page, 'Unbind'), done: page.getByText('is unbound.'), times, othersDelete }
    },
  },
]
