import { describe, expect, it } from 'vitest'
import { button, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import { expectTruth } from './support/delivery-buttons.ts'

// buttons.release.test.ts has every button in every state
describe.skipIf(!hasBrowser)('buttons', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  it.for([
    ['portal', 'dead letters', 'send all after a test'],
    ['console', 'disabled', 'send all'],
  ] as const)('%s, %s: "%s" says what the endpoint gets', ([place, state, name]) =>
    expectTruth(site, place, state, name),
  )

  it('says what was done, also if the page sees the change before the response', async () => {
    const { id } = await site.client.webhooks.create({
      stream: 'late',
      tenant: 'acme',
      url: site.world.receiver.url,
    })
    const page = await site.open(`/webhooks/${id}`)
    await page.route('**/pause', async (route) => {
      const response = await route.fetch()
      await button(page, 'Resume').waitFor()
      await route.fulfill({ response })
    })
    await button(page, 'Pause').click()
    const toast = page.getByRole('alert').getByText(/^(Paused\. Events wait|Resumed where)/)
    expect(await toast.innerText()).toMatch(/^Paused/)
  })

  it('an Enter key that is held down does not act again', async () => {
    const stream = site.client.stream('held')
    await stream.publish({ type: 'first', data: 1 })
    const page = await site.open('/streams/held')
    await button(page, 'Publish event').focus()
    await page.keyboard.down('Enter')
    const type = page.getByRole('dialog').getByLabel('Type')
    await type.fill('repeated')
    await page.keyboard.down('Enter')
    await page.keyboard.up('Enter')
    await type.fill('pressed')
    await page.keyboard.press('Enter')
    await page
      .getByText(/^Published at offset/)
      .first()
      .waitFor()
    expect((await stream.read()).events.map((event) => event.type)).toEqual(['first', 'pressed'])
  })
})
