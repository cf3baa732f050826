import type { Locator, Page } from 'playwright-core'
import { expect } from 'vitest'
import type { Webhook } from '../../../../src/base/api/webhook.ts'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { Arranged, PageAction } from '../support/page-action.ts'

/** A webhook with one event, and its page. */
interface Scene {
  page: Page
  /** Counts the history's entries with this field. */
  changes(field: string): () => Promise<number>
  /** Counts the requests that the endpoint has got since the page was opened. */
  requests(): Promise<number>
  /** 1 if the webhook is as described. */
  is(test: (webhook: Webhook) => boolean): () => Promise<number>
}

type Steps = Pick<Arranged, 'press' | 'times'> & { done: string | RegExp }

/** What has become of the event. A webhook whose event waits is paused, and so is one that resends it. */
type Fate = 'waiting' | 'delivered' | 'resending' | 'dead'

const inDialog = (page: Page, name: string): Locator => button(page.getByRole('dialog'), name)

async function choose(page: Page, name: string): Promise<void> {
  await button(page, 'More').click()
  await page.getByRole('menuitem', { name }).click()
}

async function addWebhook(
  { client, world }: TestConsole,
  name: string,
  fate: Fate,
): Promise<{ id: string; offset: number }> {
  const { webhooks } = client
  const { id } = await webhooks.create({ stream: name, url: `${world.receiver.url}/${name}`, paused: true })
  const { offset } = await client.stream(name).publish({ type: 'made', data: 1 })
  if (fate === 'dead') await webhooks.giveUp(id, offset)
  if (fate !== 'waiting') await webhooks.resume(id)
  await expect.poll(() => webhooks.get(id)).toMatchObject({ unread: fate === 'waiting' ? 1 : 0 })
  if (fate === 'resending') {
    await webhooks.pause(id)
    await webhooks.seek(id, { offset: 0 })
  }
  return { id, offset }
}

function requestsTo({ world }: TestConsole, name: string): number {
  return world.receiver.requests.filter(({ path }) => path === `/${name}`).length
}

/** @param view the end of the page's address. `event` opens the event's dialog */
function onWebhook(
  [name, file, fate, view = '']: [name: string, file: string, fate: Fate, view?: string],
  steps: (scene: Scene) => Steps | Promise<Steps>,
): PageAction {
  return {
    name: `webhooks: ${name}`,
    file: file.includes('/') ? file : `pages/webhook/${file}.tsx`,
    async arrange(site, stream) {
      const { webhooks } = site.client
      const { id, offset } = await addWebhook(site, stream, fate)
      const earlier = { requests: requestsTo(site, stream), changes: (await webhooks.history(id)).length }
      const page = await site.open(`/webhooks/${id}${view === 'event' ? `?event=${offset}` : view}`)
      const { done, ...rest } = await steps({
        page,
        changes: (field) => async () => {
          const history = await webhooks.history(id).catch(() => [])
          return history.slice(0, -earlier.changes).filter(({ fields }) => fields.includes(field)).length
        },
        requests: async () => requestsTo(site, stream) - earlier.requests,
        is: (test) => async () => Number(await webhooks.get(id).then(test, () => false)),
      })
      // it waits for a count, too
      await rest.press.click({ trial: true })
      const theirs = { description: 'theirs', types: ['made', 'sold'] }
      return {
        page,
        ...rest,
        done: page.getByText(done),
        async othersChange() {
          await webhooks.update(id, theirs)
          return async () => {
            if (name !== 'delete') expect(await webhooks.get(id)).toMatchObject(theirs)
          }
        },
        async othersDelete() {
          await webhooks.delete(id)
          return () => expect(webhooks.get(id)).rejects.toMatchObject({ code: 'NOT_FOUND' })
        },
      }
    },
  }
}

const isNew = { change: 'it changes nothing that is there', delete: 'it needs nothing that is there' }

/** The first steps use a stream of their own choice. */
async function openStart({ client, open }: TestConsole, url?: string): Promise<Page> {
  const { webhooks } = await client.webhooks.list({ stream: 'orders' })
  for (const { id } of webhooks) await client.webhooks.delete(id)
  if (url !== undefined) await client.webhooks.create({ stream: 'orders', url, allTenants: true })
  return open('/start')
}

export const actions: PageAction[] = [
  onWebhook(['pause', 'actions', 'delivered'], ({ page, changes }) => ({
    press: button(page, 'Pause'),
    done: /^Paused\. Events wait/,
    times: changes('state'),
  })),
  ...Object.entries({ Resume: 'actions', 'Resume deliveries': 'send-buttons' }).map(([label, file]) =>
    onWebhook([label.toLowerCase(), file, 'waiting'], ({ page, changes }) => ({
      press: button(page, label),
      done: 'Resumed where it stopped.',
      times: changes('state'),
    })),
  ),
  onWebhook(['rotate the secret', 'actions', 'delivered'], async ({ page, changes }) => {
    await choose(page, 'Rotate secret')
    return {
      press: inDialog(page, 'Create new secret'),
      done: /The old one also signs/,
      times: changes('secret'),
    }
  }),
  onWebhook(['delete', 'actions', 'waiting'], async ({ page, is }) => {
    await choose(page, 'Delete')
    await page.getByText('Waiting events: 1. Given up: 0.').waitFor()
    return {
      press: inDialog(page, 'Delete'),
      done: /^Deleted\.$/,
      times: async () => 1 - (await is(() => true)()),
    }
  }),
  onWebhook(['send a test', 'test-button', 'delivered'], ({ page, requests }) => ({
    press: button(page, 'Send a test event'),
    done: /^Response 200 after/,
    times: requests,
  })),
  onWebhook(['save the settings', 'settings', 'delivered', '/settings'], async ({ page, changes }) => {
    await page.getByLabel('Requests per second').fill('7')
    return { press: button(page, 'Save'), done: 'Saved.', times: changes('rateLimit') }
  }),
  onWebhook(['resend', 'replay', 'delivered'], async ({ page, changes }) => {
    await choose(page, 'Send again')
    await page.getByLabel('Published since').fill('2020-01-01T00:00')
    await page.getByText('This sends 1 event again.').waitFor()
    return { press: inDialog(page, 'Send again'), done: 'queued to be sent again', times: changes('resent') }
  }),
  onWebhook(['stop a resend', 'resend-progress', 'resending'], ({ page, changes }) => ({
    press: button(page, 'Stop resending'),
    done: 'The resend has ended.',
    times: changes('resendStopped'),
  })),
  onWebhook(['skip', 'skip', 'waiting'], async ({ page, changes }) => {
    await choose(page, 'Skip events')
    await page.getByText('Events that will be skipped: 1.').waitFor()
    return { press: inDialog(page, 'Skip'), done: 'The events were skipped', times: changes('skipped') }
  }),
  onWebhook(['skip and resume', 'skip', 'waiting'], async ({ page, changes }) => {
    await button(page, 'Skip and resume').click()
    await page.getByText('Events that will be skipped: 1.').waitFor()
    return {
      press: inDialog(page, 'Skip and resume'),
      done: 'New events are sent.',
      times: changes('skipped'),
    }
  }),
  onWebhook(['send undelivered events', 'send-buttons', 'dead'], async ({ page, requests }) => {
    await button(page, 'Send undelivered events (1)').click()
    return { press: inDialog(page, 'Send'), done: 'Events queued for sending: 1.', times: requests }
  }),
  onWebhook(['retry a selection', 'deliveries', 'dead'], async ({ page, requests }) => {
    await page.getByLabel('Select all').check()
    return { press: button(page, 'Retry now'), done: 'Events queued for sending: 1.', times: requests }
  }),
  onWebhook(['send one event again', 'delivery', 'delivered', 'event'], ({ page, requests }) => ({
    press: inDialog(page, 'Send again'),
    done: 'is queued for sending.',
    times: requests,
  })),
  onWebhook(['give up', 'delivery', 'waiting', 'event'], async ({ page, is }) => {
    await inDialog(page, 'Give up').click()
    return {
      press: inDialog(page, 'Give up 1 event'),
      done: /^Event \d+ was given up/,
      times: is(({ dead }) => dead === 1),
    }
  }),
  onWebhook(['copy as curl', 'parts/curl-form.tsx', 'delivered', 'event'], async ({ page }) => {
    await page.getByText('Copy as curl').click()
    // the server keeps nothing of it
    const times = (): Promise<number> => page.getByRole('group', { name: 'curl', exact: true }).count()
    return { press: button(page, 'Copy command'), done: /Run it in bash/, times }
  }),
  {
    name: 'webhooks: add',
    file: 'pages/webhooks/add-webhook.tsx',
    nobodyCan: isNew,
    async arrange({ client, world, open }, stream) {
      const page = await open(`/webhooks?add=yes&stream=${stream}`)
      await page.getByRole('dialog').getByLabel('URL').fill(world.receiver.url)
      return {
        page,
        press: inDialog(page, 'Add webhook'),
        done: page.getByText('The webhook is ready'),
        times: async () => (await client.webhooks.list({ stream })).webhooks.length,
      }
    },
  },
  {
    name: 'webhooks: create a portal link',
    file: 'pages/webhooks/open-portal.tsx',
    nobodyCan: isNew,
    async arrange({ client, open }, id) {
      await client.stream(id).publish({ type: 'made', tenant: id, data: 1 })
      const page = await open(`/webhooks?tenant=${id}&stream=${id}`)
      await button(page, 'Open portal').click()
      // the server keeps nothing of it
      const done = page.getByText('Anyone with the link')
      return { page, press: inDialog(page, 'Create link'), done, times: () => done.count() }
    },
  },
  {
    name: 'webhooks: add the first one',
    file: 'pages/start/start.tsx',
    nobodyCan: isNew,
    async arrange(site) {
      const page = await openStart(site)
      const press = button(page, 'Send to the built-in receiver')
      await press.waitFor()
      return {
        page,
        press,
        done: page.getByRole('heading', { name: 'Done Add a webhook' }),
        times: async () => (await site.client.webhooks.list({ stream: 'orders' })).webhooks.length,
      }
    },
  },
  {
    name: 'webhooks: publish the first event',
    file: 'pages/start/start.tsx',
    nobodyCan: isNew,
    async arrange(site, id) {
      const page = await openStart(site, `${site.world.receiver.url}/${id}`)
      const press = button(page, /^Publish/)
      await press.click({ trial: true })
      return { page, press, done: page.getByText('Published.'), times: async () => requestsTo(site, id) }
    },
  },
]
