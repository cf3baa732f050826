import type { Locator, Page } from 'playwright-core'
import { expect } from 'vitest'
import type { WebhookInput } from '../../../../src/base/api/webhook.ts'
import { button } from '../../support/browser.ts'
import type { TestConsole } from '../../support/console.ts'
import type { Arranged, PageAction } from '../support/page-action.ts'

/** A customer's endpoint, on a stream of the customer's name. */
async function endpointOf(site: TestConsole, tenant: string, settings: Partial<WebhookInput> = {}) {
  const { client, world } = site
  const { webhooks } = client
  const url = `${world.receiver.url}/${tenant}/hooks`
  const { id } = await webhooks.create({ stream: tenant, tenant, url, ...settings })
  const get = () => webhooks.get(id)
  return {
    id,
    get,
    webhooks,
    open: (part = '') => openPortal(site, tenant, `endpoints/${id}${part}`),
    publish: (count = 1) =>
      client
        .stream(tenant)
        .publishMany(Array.from({ length: count }, (_, data) => ({ type: 'paid', tenant, data }))),
    arrivals: async () => world.receiver.requests.filter(({ path }) => path.startsWith(`/${tenant}/`)).length,
    /** How often the history has this field. A deleted endpoint has none. */
    changes: (field: string) => async () =>
      (await webhooks.history(id).catch(() => [])).filter(
        ({ by, fields }) => by.kind === 'portal' && fields.includes(field),
      ).length,
    /** Unlike another URL, this change doesn't outdate a test's result. */
    async describeAnew() {
      await webhooks.update(id, { description: 'Theirs' })
      return async () => expect(await get()).toMatchObject({ description: 'Theirs' })
    },
    others: {
      async othersChange() {
        await webhooks.update(id, { url: `${url}/moved`, types: ['*'] })
        return async () => expect(await get()).toMatchObject({ url: `${url}/moved`, types: ['*'] })
      },
      async othersDelete() {
        await webhooks.delete(id)
        return async () => expect((await webhooks.list({ tenant })).webhooks).toEqual([])
      },
    } satisfies Partial<Arranged>,
  }
}

async function openPortal({ client, open, url }: TestConsole, tenant: string, place: string): Promise<Page> {
  const link = await client.createPortalLink({ tenant, stream: tenant, language: 'en' })
  const page = await open(link.url.slice(url.length))
  await page.getByRole('heading', { name: 'Webhooks' }).waitFor()
  await page.evaluate((hash) => void (location.hash = hash), `#/${place}`)
  return page
}

/** A button, once it has what it needs. */
async function ready(place: Page | Locator, name: string | RegExp): Promise<Locator> {
  await button(place, name).click({ trial: true })
  return button(place, name)
}

async function inDialog(page: Page, opener: string, confirm = opener): Promise<Locator> {
  await button(page, opener).click()
  return ready(page.getByRole('dialog'), confirm)
}

/** An endpoint that has received one event. */
async function delivered(site: TestConsole, tenant: string) {
  const endpoint = await endpointOf(site, tenant)
  await endpoint.publish()
  await expect.poll(endpoint.get).toMatchObject({ unread: 0 })
  return endpoint
}

/** A paused endpoint for which one event waits. */
async function paused(site: TestConsole, tenant: string) {
  const endpoint = await endpointOf(site, tenant, { paused: true })
  const { offset } = await site.client.stream(tenant).publish({ type: 'paid', tenant, data: 0 })
  return { ...endpoint, offset }
}

function action(
  name: string,
  file: string,
  arrange: PageAction['arrange'],
  nobodyCan?: PageAction['nobodyCan'],
): PageAction {
  return {
    name: `portal: ${name}`,
    file: `portal/pages/${file}.tsx`,
    arrange,
    ...(nobodyCan && { nobodyCan }),
  }
}

export const actions: PageAction[] = [
  action(
    'add an endpoint',
    'endpoint-form',
    async (site, tenant) => {
      const page = await openPortal(site, tenant, 'add')
      await page.getByLabel('Endpoint URL').fill(`${site.world.receiver.url}/${tenant}`)
      const times = async () => (await site.client.webhooks.list({ tenant })).webhooks.length
      return { page, press: button(page, 'Add endpoint'), done: page.getByText(/^whsec_/), times }
    },
    { change: 'an endpoint has no name that another could take', delete: 'it is not there yet' },
  ),
  action('save the settings', 'endpoint-form', async (site, tenant) => {
    const { open, changes, others } = await endpointOf(site, tenant)
    const page = await open('/settings')
    await page.getByLabel('Description').fill('Books')
    return {
      page,
      press: button(page, 'Save'),
      done: page.getByText('Saved.'),
      times: changes('description'),
      ...others,
    }
  }),
  action('pause', 'endpoint-settings', async (site, tenant) => {
    const { open, changes, others } = await endpointOf(site, tenant)
    const page = await open('/settings')
    return {
      page,
      press: await ready(page, 'Pause'),
      done: button(page, 'Resume'),
      times: changes('state'),
      ...others,
    }
  }),
  action('replace the secret', 'endpoint-settings', async (site, tenant) => {
    const { open, changes, others } = await endpointOf(site, tenant)
    const page = await open('/settings')
    const press = await inDialog(page, 'New secret')
    return { page, press, done: page.getByText(/^whsec_/), times: changes('secret'), ...others }
  }),
  action(
    'delete an endpoint',
    'delete-dialog',
    async (site, tenant) => {
      const { open, webhooks, others } = await paused(site, tenant)
      const page = await open('/settings')
      const press = await inDialog(page, 'Delete endpoint')
      await page.getByRole('dialog').getByText('Waiting events: 1.').waitFor()
      const times = async () => 1 - (await webhooks.list({ tenant })).webhooks.length
      return {
        page,
        press,
        done: page.getByText('No endpoints yet'),
        times,
        othersDelete: others.othersDelete,
      }
    },
    { change: 'no change outlasts a deletion' },
  ),
  action('send a test event', 'test-button', async (site, tenant) => {
    const { open, arrivals, others, describeAnew } = await endpointOf(site, tenant)
    const page = await open()
    const press = await ready(page, 'Send test event')
    return {
      page,
      press,
      done: page.getByText('It works'),
      times: arrivals,
      ...others,
      othersChange: describeAnew,
    }
  }),
  action('send an example', 'test-button', async (site, tenant) => {
    await site.client.eventTypes.set(tenant, 'paid', { example: { total: 1 } })
    const { open, arrivals, others, describeAnew } = await endpointOf(site, tenant)
    const page = await open()
    const press = await inDialog(page, 'Send test event', 'Send now')
    await page.getByRole('dialog').getByLabel('Event type').selectOption('paid')
    return {
      page,
      press,
      done: page.getByText('It works'),
      times: arrivals,
      ...others,
      othersChange: describeAnew,
    }
  }),
  action('resume', 'send-buttons', async (site, tenant) => {
    const { open, changes, others } = await paused(site, tenant)
    const page = await open()
    const press = await ready(page, 'Resume')
    return { page, press, done: page.getByText('The pause has ended.'), times: changes('state'), ...others }
  }),
  action('send undelivered events', 'send-buttons', async (site, tenant) => {
    const { id, open, offset, webhooks, arrivals, others } = await paused(site, tenant)
    await webhooks.giveUp(id, offset)
    await webhooks.resume(id)
    const page = await open()
    const press = await ready(page, 'Send undelivered events (1)')
    return { page, press, done: page.getByText('Events queued for sending: 1.'), times: arrivals, ...others }
  }),
  action('skip and resume', 'skip-dialog', async (site, tenant) => {
    const { open, publish, arrivals, changes, others } = await paused(site, tenant)
    const page = await open()
    const press = await inDialog(page, 'Skip and resume')
    await page.getByText('Events that will be skipped: 1.').waitFor()
    const othersChange = async () => {
      await publish(2)
      // they came after the count
      return () => expect.poll(arrivals).toBe(2)
    }
    const done = page.getByText('New events are being sent again.')
    return { page, press, done, times: changes('skipped'), ...others, othersChange }
  }),
  action('resend a period', 'resend-dialog', async (site, tenant) => {
    const { open, changes, others } = await delivered(site, tenant)
    const page = await open()
    const press = await inDialog(page, 'Resend events', 'Send again')
    return {
      page,
      press,
      done: page.getByText('Events queued for sending: 1.'),
      unsent: page.getByRole('dialog').getByText('The server is not responding').first(),
      times: changes('resent'),
      ...others,
    }
  }),
  action('stop a resend', 'resend-progress', async (site, tenant) => {
    const { id, open, webhooks, changes, others } = await delivered(site, tenant)
    await webhooks.pause(id)
    await webhooks.seek(id, { offset: 0 })
    const page = await open()
    const press = await ready(page, 'Stop resending')
    return {
      page,
      press,
      done: page.getByText('The resend has stopped.'),
      times: changes('resendStopped'),
      ...others,
    }
  }),
  action('send one event again', 'delivery-details', async (site, tenant) => {
    const { open, arrivals, others } = await delivered(site, tenant)
    const page = await open()
    await page.locator('summary').click()
    const press = await ready(page, 'Send again')
    const times = async () => Math.max(0, (await arrivals()) - 1)
    return { page, press, done: page.getByText('Events queued for sending: 1.'), times, ...others }
  }),
  action('give up on an event', 'delivery-details', async (site, tenant) => {
    const { open, get, others } = await paused(site, tenant)
    const page = await open()
    await page.locator('summary').click()
    const press = await ready(page, 'Give up')
    const times = () =>
      get().then(
        ({ dead }) => dead,
        () => 0,
      )
    return { page, press, done: page.getByText('We have stopped trying.'), times, ...others }
  }),
]
