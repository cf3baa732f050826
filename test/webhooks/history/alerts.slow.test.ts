import { transformSync } from 'esbuild'
import { describe, expect, it } from 'vitest'
import { days, minutes, type App } from '../../../src/app/entries/node-app.ts'
import type { WebhookAlerts } from '../../../src/webhooks/registry/operational-events.ts'
import { recipeOf } from '../../project/docs/support/run-recipe.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { startedApps, withObjects } from '../../runtime/edge/support/ways.ts'

const start = usePlatform()
const sample = transformSync(recipeOf('reference/deliveries.md', 'mailCustomer'), { loader: 'ts' }).code

/** Moves the beginning of all failures back, and lets the next event get this answer. */
async function answerAfter(platform: DrivenPlatform, ms: number, status: number): Promise<void> {
  const back = `interval '${ms} milliseconds'`
  await platform.sql(
    `update millrace.webhooks set failing_since = failing_since - ${back}, disable_after = disable_after - ${back}`,
  )
  platform.endpoints.answer = () => ({ status })
  await platform.publish([{ data: 0, tenant: 'acme' }])
  await platform.advance(4_000)
}

describe.for([
  ['started apps', startedApps],
  ['drains', withObjects],
] as const)('in %s', ([, way]) => {
  it("W20: the guide's job tells a customer once of each outage, its deadline and its end", async () => {
    const mails: string[] = []
    const mail = (tenant: string, text: string): void => void mails.push(`${tenant}: ${text}`)
    const platform = await start({
      ...way,
      app: (app: App) => new Function('app', 'mailCustomer', sample)(app, mail),
    })
    await platform.advance(1_000)
    await platform.call('GET', '/v1/webhooks')
    const { webhooks } = platform.store
    const settings = { tenant: 'acme', description: 'Billing', maxAttempts: 1, disableAfterMs: days(2) }
    const { id, url } = await platform.webhook('acme', settings)
    // a lone failure, however long ago, and then 29 minutes of them
    await answerAfter(platform, 0, 500)
    await answerAfter(platform, minutes(60), 200)
    await answerAfter(platform, 0, 500)
    await answerAfter(platform, minutes(29), 500)
    expect(mails).toEqual([])

    await answerAfter(platform, minutes(1), 502)
    const { failingSince } = await webhooks.get(id)
    const disableAt = new Date(Date.parse(failingSince!) + days(2)).toISOString()
    await answerAfter(platform, minutes(60), 500)
    await answerAfter(platform, 0, 200)
    await webhooks.update(id, { disableAfterMs: null, description: null })
    for (const status of [500, 200, 500, 500]) await answerAfter(platform, minutes(31), status)
    const again = (await webhooks.get(id)).failingSince
    await webhooks.update(id, { disableAfterMs: days(2) })
    await answerAfter(platform, 0, 410)
    expect(mails).toEqual([
      `acme: Billing (${url}) has been failing since ${failingSince}: answered 502. We keep trying. We may turn it off from ${disableAt}.`,
      `acme: Billing (${url}) works again.`,
      `acme: ${url} has been failing since ${again}: answered 500. We keep trying.`,
      `acme: ${url} is turned off: answered 410 Gone. Turn it on to get your events.`,
    ])
    const alerts = platform.store.stream<WebhookAlerts>('millrace.webhooks')
    expect(
      (await alerts.read({ types: ['webhook.failing', 'webhook.recovered'] })).events.map(({ data }) => data),
    ).toMatchObject([
      { wasReported: false },
      { webhookId: id, stream: 'orders', failingSince, disableAt, status: 502, error: 'answered 502' },
      { wasReported: true },
      { wasReported: false },
      { disableAt: null },
    ])
    // of all that deliveries do, only the disabling is a change
    const history = await webhooks.history(id)
    expect(history).toHaveLength(4)
    expect(history.filter(({ by }) => by.kind === 'system')).toMatchObject([{ state: 'disabled' }])
  })

  it('W20: warns again after a disabled webhook was resumed, but not after a pause or a new URL', async () => {
    const platform = await start({ ...way, app() {} })
    await platform.advance(1_000)
    const { id, url } = await platform.webhook('acme', { tenant: 'acme', maxAttempts: 1 })
    const failForLong = async (): Promise<void> => {
      for (const ms of [0, minutes(31)]) await answerAfter(platform, ms, 500)
    }
    const disableAndResume = async (): Promise<void> => {
      await answerAfter(platform, days(6), 500)
      await platform.call('POST', `/v1/webhooks/${id}/resume`)
    }
    await failForLong()
    await platform.call('POST', `/v1/webhooks/${id}/pause`)
    await platform.call('PATCH', `/v1/webhooks/${id}`, { url: `${url}?new` })
    await platform.call('POST', `/v1/webhooks/${id}/resume`)
    await failForLong()
    await disableAndResume()
    await failForLong()
    await disableAndResume()
    for (const status of [500, 200, 500, 200]) await answerAfter(platform, 0, status)
    const { events } = await platform.store.stream('millrace.webhooks').read()
    expect(events.filter(({ type }) => type !== 'webhook.exhausted')).toMatchObject([
      ...['failing', 'disabled', 'failing', 'disabled'].map((type) => ({ type: `webhook.${type}` })),
      { data: { wasReported: true } },
      { data: { wasReported: false } },
    ])
  })

  it('W21: a change reaches a webhook on millrace.audit, though nothing else happens', async () => {
    const platform = await start({ ...way, app() {} })
    const { webhooks, tenants } = platform.store
    const { id } = await platform.webhook('acme', { tenant: 'acme' })
    await platform.webhook('log', { stream: 'millrace.audit', types: ['webhook.updated', 'webhook.deleted'] })
    await platform.advance(10_000)
    const changes = [() => webhooks.pause(id), () => tenants.suspend('acme'), () => webhooks.delete(id)]
    for (const [n, change] of changes.entries()) {
      await platform.time.finish<unknown>(change())
      await platform.advance(5_000)
      expect(platform.endpoints.at('log')).toHaveLength(n + 1)
    }
    const other = await platform.webhook('other')
    await platform.call('PATCH', `/v1/webhooks/${other.id}`, { description: 'new' })
    await platform.advance(5_000)
    expect(platform.endpoints.at('log')).toHaveLength(changes.length + 1)
    // so does a disabling, which no call reports
    platform.endpoints.answer = ({ to }) => ({ status: to === 'other' ? 410 : 200 })
    await platform.publish([{ data: 1 }])
    await platform.advance(5_000)
    expect(platform.endpoints.at('log')).toHaveLength(changes.length + 2)
  })
})
