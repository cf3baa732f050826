import { describe, expect, it } from 'vitest'
import { createRandom, testSeed } from '../support/random.ts'
import { button, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import {
  buttons,
  expectTruth,
  openEndpoint,
  places,
  settled,
  type ButtonName,
} from './support/delivery-buttons.ts'
import { arrange, states } from './support/endpoint-states.ts'

describe.skipIf(!hasBrowser)('the buttons that change deliveries', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  describe.for(places)('in the %s', (place) => {
    const names = Object.keys(buttons) as ButtonName[]
    it.for(states.flatMap((state) => names.map((name) => [state, name] as const)))(
      '%s: "%s" says what the endpoint gets',
      ([state, name]) => expectTruth(site, place, state, name),
    )

    it('twenty presses at a dead endpoint cost no attempt and no time', async () => {
      const scene = await arrange(site, 'blocked', createRandom(testSeed()))
      site.world.receiver.answer({ status: 500 })
      const plans = () =>
        site.world.sql(
          'select state, attempts, due_at from millrace.deliveries where webhook_id = $1 order by "offset"',
          [scene.id],
        )
      const before = await plans()
      const page = await openEndpoint(site, place, scene)
      const { type } = scene.events.find(({ fate }) => fate === 'retrying')!
      for (let press = 0; press < 20; press++) {
        if (press === 10) await page.locator('summary, td').getByText(type).click()
        const answered = page.waitForResponse((response) => response.request().method() === 'POST')
        await button(page, press < 10 ? /^Send undelivered events/ : /^(Retry now|Send again)$/).press(
          'Enter',
        )
        await answered
        await settled(site, scene.id)
        await page.locator('[aria-disabled=true], [data-loading]').first().waitFor({ state: 'detached' })
      }
      expect(scene.got().length).toBeGreaterThanOrEqual(20)
      expect(await plans()).toEqual(before)
    })

    it('stops blaming an endpoint that has accepted an event since', async () => {
      const scene = await arrange(site, 'retrying', createRandom(testSeed()))
      const { tenant } = scene
      const page = await openEndpoint(site, place, scene)
      await page.getByText('answers with a server error').waitFor()
      await site.client.stream(tenant).publish({ type: 'fine', tenant, data: 1 })
      await page.getByText('wait for a retry after an earlier error').waitFor()
      expect(await page.getByText('answers with a server error').count()).toBe(0)
      expect(await button(page, /^Send undelivered events/).count()).toBe(1)
    })

    it('takes back its confirmation after another 410', async () => {
      const scene = await arrange(site, 'disabled', createRandom(testSeed()))
      // a 410 for an event that was given up would disable nothing
      await site.world.sql('update millrace.deliveries set is_given_up = false where webhook_id = $1', [
        scene.id,
      ])
      site.world.receiver.answer({ status: 410 })
      const page = await openEndpoint(site, place, scene)
      await button(page, 'Turn on and send').click()
      if (place === 'console') await button(page.getByRole('dialog'), 'Send').click()
      await page.getByText('Events queued').waitFor()
      await page.getByText('answered 410 Gone').first().waitFor()
      await page.getByText('Events queued').waitFor({ state: 'detached' })
      expect(await button(page, 'Turn on and send').count()).toBe(1)
    })

    it('says that it shows only the latest attempts', async () => {
      const scene = await arrange(site, 'retrying', createRandom(testSeed()))
      site.world.receiver.answer({ status: 500 })
      const { offset, type } = scene.events.at(-1)!
      const most = place === 'console' ? 50 : 20
      for (let tries = 0; tries < most; tries++) {
        await site.client.webhooks.retry(scene.id, offset, { early: true })
        await settled(site, scene.id)
      }
      const page = await openEndpoint(site, place, scene)
      await page.locator('summary, td').getByText(type).click()
      await page.getByText(`Only the latest ${most} are shown.`).waitFor()
      expect(await page.getByText('uses up no attempt').count()).toBe(most)
    })

    it.for([
      ['pause', 'Nothing is sent until deliveries are resumed.'],
      ['recover', 'There were no events to send again.'],
    ] as const)("says so if somebody else's %s came first", async ([call, said]) => {
      const scene = await arrange(site, 'blocked', createRandom(testSeed()))
      const page = await openEndpoint(site, place, scene)
      await page.route('**/recover', async (route) => {
        await site.client.webhooks[call](scene.id)
        await settled(site, scene.id)
        await route.continue()
      })
      await button(page, /^Send undelivered events/).click()
      await page.getByText(said).waitFor()
      expect(scene.got().length > 0).toBe(call === 'recover')
    })
  })

  it('a good test in the portal hides no later trouble', async () => {
    const scene = await arrange(site, 'healthy', createRandom(testSeed()))
    const { tenant } = scene
    const page = await openEndpoint(site, 'portal', scene)
    await button(page, 'Send test event').click()
    await page.getByText('It works').waitFor()
    site.world.receiver.answer({ status: 500 })
    await site.client.stream(tenant).publish({ type: 'late', tenant, data: 1 })
    await page.getByText('answers with a server error').waitFor()
    expect(await button(page, /^Send undelivered events/).count()).toBe(1)
  })

  it("the portal's resend of the last hour skips no older event that still waits", async () => {
    const { client, world } = site
    const scene = await arrange(site, 'paused', createRandom(testSeed()))
    const { id, tenant } = scene
    await world.sql(`update millrace.events set published_at = now() - interval '1 day' where tenant = $1`, [
      tenant,
    ])
    // another worker holds it, so that it reads nothing
    await world.sql(
      `update millrace.webhooks set state = 'active', lease_token = gen_random_uuid(), lease_until = now() + interval '1 hour' where id = $1`,
      [id],
    )
    const { unread } = await client.webhooks.get(id)
    const page = await openEndpoint(site, 'portal', scene)
    await button(page, 'Resend events').click()
    await button(page, 'Send again').click()
    await page.getByText('There were no events to send again.').waitFor()
    expect(await client.webhooks.get(id)).toMatchObject({ unread })
  })
})
