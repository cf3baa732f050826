import { describe, expect, it } from 'vitest'
import { startOrderJobs } from '../server/http/support/order-jobs.ts'
import {
  button,
  expectClean,
  expectReadable,
  figure,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

const publish = (stream: string, length: number, more = {}) =>
  site.client
    .stream(stream)
    .publishMany(Array.from({ length }, () => ({ type: 'a', tenant: 'acme', data: 1, ...more })))
const statesOf = async (id: string) =>
  (await site.client.webhooks.deliveries(id)).deliveries.map(({ state }) => state)

/** A paused endpoint for which two events wait, beside those of another customer. */
async function withBacklog(stream: string, more = {}): Promise<string> {
  const { id } = await site.world.webhook({ stream, tenant: 'acme', paused: true, ...more })
  await publish(stream, 2)
  await publish(stream, 5, { tenant: 'other' })
  return id
}

async function openPortal(stream: string, more = {}) {
  const page = await openPage(await openProfile(site.browser))
  await page.goto(
    (await site.client.createPortalLink({ tenant: 'acme', stream, language: 'en', ...more })).url,
  )
  await page.getByRole('link', { name: /127\.0\.0\.1/ }).press('Enter')
  return page
}

describe.skipIf(!hasBrowser)('actions in the portal and the console', { timeout }, () => {
  useConsole((started) => (site = started))

  it.for([
    ['en', 'paused', 'Waiting events: 2.', 'Resume', 'New events are being sent'],
    ['de', 'disabled', 'Wartende Ereignisse: 2.', 'Einschalten und senden', 'Neue Ereignisse werden wieder'],
    ['es', 'paused', 'Eventos en espera: 2.', 'Reanudar', 'Los eventos nuevos vuelven'],
    ['fr', 'disabled', 'Événements en attente : 2.', 'Réactiver et envoyer', 'L’envoi reprend'],
  ])(
    'W13: a customer skips what has waited, by keyboard: %s, %s',
    async ([language, state, count, resume, done]) => {
      const id = await withBacklog(language)
      await site.world.sql('update millrace.webhooks set state = $2 where id = $1', [id, state])
      const page = await openPortal(language, { language })
      await figure(page, count.split(/\s?:/)[0]!, '2').waitFor()
      await expectReadable(page)
      await button(page, resume).press('Tab')
      await page.keyboard.press('Enter')
      await page.getByRole('dialog').getByText(/: 2\./).waitFor()
      await expectReadable(page)
      for (const key of ['Tab', 'Enter']) await page.keyboard.press(key)
      await page.getByText(done).waitFor()
      await button(page, resume).waitFor({ state: 'detached' })
      expect(await page.locator('main :focus').count()).toBe(1)
      await publish(language, 1)
      await expect.poll(() => statesOf(id)).toEqual(['delivered', 'skipped', 'skipped'])
      expectClean(page)
    },
  )

  it('a customer sends what has waited, and one who may only read gets no choice', async () => {
    const id = await withBacklog('sent')
    const reading = await openPortal('sent', { readOnly: true })
    await figure(reading, 'Waiting events', '2').waitFor()
    expect(await button(reading, /resume/i).count()).toBe(0)
    await button(await openPortal('sent'), 'Resume').press('Enter')
    await expect.poll(() => statesOf(id)).toEqual(['delivered', 'delivered'])
  })

  it('the console counts only the types of a webhook, shows where it stops counting, and skips', async () => {
    const id = await withBacklog('many', { types: ['a'] })
    const all = await site.world.webhook({ stream: 'many', paused: true })
    for (let n = 0; n < 11; n++) await publish('many', 1_000, { type: 'b' })
    const typed = await site.open(`/webhooks/${id}`)
    await figure(typed, 'Waiting events', '2').waitFor()
    const asked: string[] = []
    typed.on('request', (request) => asked.push(request.url()))
    await button(typed, 'Skip and resume').click()
    await typed.getByRole('dialog').getByText('Events that will be skipped: 2.').waitFor()
    await button(typed, 'Cancel').click()
    expect(asked.join()).not.toContain('countTo')
    const page = await site.open(`/webhooks/${all.id}`)
    await figure(page, 'Waiting events', '10,000+').waitFor()
    await button(page, 'Skip and resume').click()
    await button(page.getByRole('dialog'), 'Skip and resume').click()
    await page.getByText('New events are sent.').waitFor()
    expect(new Set(await statesOf(all.id))).toEqual(new Set(['skipped']))
    await page.goto(`${site.url}/streams/many/readers`)
    await page.getByRole('table').getByText('Paused').waitFor()
    await site.client.queue('mails').configure({ paused: true })
    await page.goto(`${site.url}/queues`)
    await page.getByRole('table').getByText('Paused').waitFor()
    expectClean(page)
  })

  it('shows an example before it is sent, an hour as an hour, and no bar for retries', async () => {
    const { client, world } = site
    world.receiver.answer({ status: 500 })
    await client.eventTypes.set('down', 'a', { example: { note: '<b>paid</b>' } })
    const { id } = await world.webhook({
      stream: 'down',
      disableAfterMs: 3_600_000,
      scheduleMs: [0, 3_600_000],
    })
    await publish('down', 1)
    const page = await site.open(`/webhooks/${id}/settings`)
    await figure(page, 'Waiting events', '1').waitFor()
    expect(await page.getByRole('progressbar').count()).toBe(0)
    await button(page, 'Send a test event').click()
    await page.getByRole('dialog').getByLabel('Event type').selectOption('a')
    await page.getByText('<b>paid</b>').waitFor()
    await page.keyboard.press('Escape')
    expect(await page.getByLabel('Disable after').inputValue()).toBe('1 h')
    await page.getByLabel('Disable after').fill('90 min')
    await button(page, 'Save').click()
    await expect.poll(() => client.webhooks.get(id)).toMatchObject({ disableAfterMs: 5_400_000 })

    await client.stream('down').configure({ ageMs: 3_600_000 })
    await page.goto(`${site.url}/streams/down/settings`)
    expect(await page.getByLabel('Days').inputValue()).toBe('1 h')
    await page.getByLabel('Days').fill('.')
    await button(page, 'Save').click()
    await page.getByText('must be a number').waitFor()
    await page.getByLabel('Days').fill('1.5')
    await button(page, 'Save').click()
    await expect.poll(() => client.stream('down').info()).toMatchObject({ retention: { ageMs: 129_600_000 } })
  })

  it('warns of a secret whose key is lost, and ends it on request', async () => {
    const { id } = await site.world.webhook({ stream: 'lost' })
    await site.world.sql(`update millrace.webhook_secrets set sealed = 'v1.lost.a.b' where webhook_id = $1`, [
      id,
    ])
    site.world.receiver.answer({ status: 200 })
    await publish('lost', 1)
    for (const endsOld of [false, true]) {
      const page = await site.open(`/webhooks/${id}`)
      await button(page, /^More/).click()
      await page.getByRole('menuitem', { name: 'Rotate secret' }).click()
      await page.getByLabel('End the old secret now').setChecked(endsOld)
      await button(page, 'Create new secret').click()
      await page.getByText(endsOld ? 'no longer signs' : 'rotate again with an overlap of 0').waitFor()
    }
    await expect.poll(() => statesOf(id)).toEqual(['delivered'])
  })

  it("keeps somebody else's pause when a schedule is saved", async () => {
    const { schedules } = site.client
    await schedules.put('nightly', { target: { kind: 'queue', name: 'reports' }, cron: '0 3 * * *', data: 1 })
    const page = await site.open('/schedules?edit=nightly')
    await page.getByRole('textbox', { name: 'Cron' }).fill('0 4 * * *')
    await schedules.pause('nightly')
    await button(page, 'Save').click()
    await expect.poll(() => schedules.get('nightly')).toMatchObject({ cron: '0 4 * * *', paused: true })
  })

  it.for([
    ['Send again', 'Sent again: 1 of 2.'],
    ['Delete', 'Deleted 1 of 2.'],
  ])('does not count a dead letter that somebody else has deleted: %s', async ([action, said]) => {
    const name = action.replace(' ', '-').toLowerCase()
    const queue = site.client.queue(name)
    await queue.sendMany([{ data: 1 }, { data: 2 }])
    const { messages } = await queue.claim({ limit: 2 })
    await queue.fail(messages.map((message) => ({ ...message, reason: 'down' })))
    const page = await site.open(`/queues/${name}/dead`)
    await page.route('**/v1/queues/**', async (route) => {
      if (route.request().method() !== 'GET') await queue.purge({ ids: [messages[0].id] })
      await route.continue()
    })
    await page.getByRole('checkbox', { name: 'Select all' }).check()
    await button(page, action).click()
    if (action === 'Delete') await button(page.getByRole('dialog'), action).click()
    await page.getByText(said).waitFor()
    expect(await queue.stats()).toMatchObject({ dead: 0 })
  })

  it("prints a run's error once before its steps, and refuses a signal that would be rounded", async ({
    onTestFinished,
  }) => {
    const jobs = await startOrderJobs(site.world.url, site.rootKey)
    onTestFinished(() => jobs.close())
    const page = await site.open(`/jobs/order/runs/${await jobs.failed({})}`)
    await page.getByRole('region', { name: 'Failed attempts' }).waitFor()
    const [above] = (await page.locator('main').innerText()).split('\nSteps\n')
    expect(above.match(/the carrier is down/g)).toHaveLength(1)
    await page.goto(`${site.url}/jobs/order/runs/${await jobs.waiting({})}`)
    await button(page, 'Send a signal').click()
    await page.getByLabel('Value').fill('{"id":9007199254740993}')
    await button(page, 'Send').click()
    await page.getByText('write it as a string').waitFor()
  })
})
