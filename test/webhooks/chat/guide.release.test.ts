// Runs the code of the guide in `millrace/testing`.
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { defineApp, giveUp, type App, type AppStream } from '../../../src/app/entries/node-app.ts'
import type { CapturedWebhook } from '../../../src/app/testing/test-app.ts'
import { discord, rich, slack } from '../../../src/webhooks/chat/formats.ts'
import { openTestApp } from '../../app/support/open-test-app.ts'
import { recipeOf, runRecipe } from '../../project/docs/support/run-recipe.ts'
import { imitateDiscord } from './support/discord.ts'
import { textOf, type Imitation } from './support/imitation.ts'
import { imitateSlack } from './support/slack.ts'

const page = 'webhooks/slack-and-discord.md'
const imports = { defineApp, discord, rich, slack, z }

/** Gives each request a time of its own, because rates are tested with driven time. */
function respondAs(channels: Imitation[]): (request: CapturedWebhook) => Response {
  let at = 0
  return (request) => {
    const channel = channels.find(({ url }) => request.url.startsWith(url))
    const { body, ...init } = channel?.receive({ ...request, at: (at += 5000) }) ?? { status: 410 }
    return new Response(body, init)
  }
}

it('W12: an event with a text becomes a message, others are skipped, and a test event has its own', async () => {
  const code = recipeOf(page, 'order.viewed')
  const [app, events] = await runRecipe<[App, AppStream]>(code, imports, '[app, events]')
  const channels = { slack: imitateSlack(), discord: imitateDiscord() }
  const test = await openTestApp(app, { respond: respondAs(Object.values(channels)) })
  for (const [format, { url }] of Object.entries(channels)) {
    const { id } = await app.store.webhooks.create({ stream: 'events', format, url })
    expect(await app.store.webhooks.test(id)).toMatchObject({ delivered: true })
  }
  const data = { id: '7/8', customer: '<!channel> @everyone *Ada*' }
  await events.publishMany(['order.viewed', 'order.paid'].map((type) => ({ type, data })))
  await test.runUntilIdle()
  for (const { shown } of Object.values(channels))
    expect(shown.map(textOf)).toEqual([
      'This is a test message. The webhook works.',
      `${data.customer} paid order 7/8`,
    ])
  expect(channels.slack.shown[1]).toMatchObject([
    { bold: true },
    {},
    { url: 'https://shop.example.com/orders/7%2F8' },
  ])
  // at Discord's rate, these would take longer than a test may
  await events.publishMany(Array.from({ length: 100 }, () => ({ type: 'order.paid', data })))
  await test.runUntilIdle()
  expect(channels.discord.shown).toHaveLength(102)
})

it('W12: failed jobs and disabled webhooks are alerts, and an alert that fails starts no circle', async () => {
  const app = await runRecipe<App>(recipeOf(page, 'alertFormats: {'), imports, 'shop')
  const job = app.job('sync', {}, () => Promise.reject(giveUp('<!here> it is down')))
  const channel = imitateSlack()
  let isDown = false
  const respond = respondAs([channel])
  const test = await openTestApp(app, { respond: (request) => (isDown ? 500 : respond(request)) })
  for (const stream of ['millrace.jobs', 'millrace.webhooks'])
    await app.store.webhooks.create({ stream, format: 'slack', url: channel.url, maxAttempts: 1 })
  const failOnce = async (): Promise<void> => {
    await job.send()
    await test.advance(7_200_000)
  }
  await failOnce()
  const { id } = await app.store.webhooks.create({
    stream: 'orders',
    url: 'https://gone.test/',
    allTenants: true,
  })
  await app.store.stream('orders').publish({ type: 'made', data: null })
  await test.advance(1000)
  expect(channel.shown.map(textOf)).toEqual([
    'sync has failed (1×): <!here> it is down',
    `orders: ${id} is disabled: answered 410 Gone`,
  ])
  isDown = true
  await failOnce()
  // the job's alert, and the alert that this one is a dead letter
  expect(test.delivered().filter(({ status }) => status === 500)).toHaveLength(2)
  expect(await app.alerts.info()).toMatchObject({ retention: { ageMs: 30 * 86_400_000 } })
  // the streams of alerts are not among those that a portal could be for
  app.stream('orders')
  await expect(app.portalLink('acme')).resolves.toBeDefined()
})

it.for(['slack', 'discord'] as const)(
  'W20: %s hears of an outage and its end, but not of a single failure',
  async (format) => {
    const app = await runRecipe<App>(
      recipeOf(page, 'alertFormats: {').replaceAll('slack', format),
      imports,
      'shop',
    )
    const channel = format === 'slack' ? imitateSlack() : imitateDiscord()
    const respond = respondAs([channel])
    const url = 'https://flaky.test/'
    // by the default schedule, the fourth attempt comes after 35 minutes
    const statuses = [500, 200, 500, 500, 500, 501, 500, 200]
    const test = await openTestApp(app, {
      respond: (request) => (request.url === url ? statuses.shift()! : respond(request)),
    })
    await app.store.webhooks.create({ stream: 'millrace.webhooks', format, url: channel.url })
    const { id } = await app.store.webhooks.create({ stream: 'orders', tenant: 'acme', url })
    for (const data of [1, 2]) {
      await app.store.stream('orders').publish({ type: 'made', tenant: 'acme', data })
      await test.advance(43_200_000)
    }
    expect(channel.shown.map(textOf)).toEqual([
      `acme: ${id} is failing: answered 501`,
      `acme: ${id} works again`,
    ])
  },
)

it("takes the texts' types from the stream", () => {
  const app = defineApp<{ SHOP: string }>()
  const events = { paid: z.object({ at: z.date() }) }
  app.stream('typed', {
    events,
    formats: {
      slack: slack({
        paid({ data, event, env }) {
          expectTypeOf(data).toEqualTypeOf<{ at: string }>()
          expectTypeOf(event.type).toEqualTypeOf<'paid'>()
          return env.SHOP
        },
      }),
      // @ts-expect-error -- the stream has no such type
      discord: discord({ payed: () => '' }),
    },
  })
  app.stream('untyped', { formats: { slack: slack({ any: ({ data }) => rich`${data}` }) } })
  expect(() => slack({ paid: 'Paid' as never })).toThrow('texts.paid must be a function')
  expect(() => discord((() => '') as never)).toThrow('texts must have a function for each event type')
})

it('is not in the bundle of an app that does not import it', async () => {
  const { metafile } = await build({
    entryPoints: [fileURLToPath(new URL('../../../src/app/entries/workerd-app.ts', import.meta.url))],
    ...{ bundle: true, write: false, metafile: true, format: 'esm', platform: 'node', packages: 'external' },
  })
  expect(Object.keys(metafile.inputs).filter((path) => path.includes('src/webhooks/chat/'))).toEqual([])
})
