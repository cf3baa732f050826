// Customers whose webhooks fall behind for longer than the stream keeps its events.
import { days } from 'millrace/app'
import type { JobAlerts } from '../../../../src/admin/health/alerts.ts'
import type { Installation } from './installation.ts'

const tenants = ['slow', 'failing', 'paused', 'suspended', 'forgotten'] as const
const [beginsIn, endsIn] = [0, 7]
export const eventsEach = 7

/** What became of one customer's events. */
export interface Fate {
  received: number
  /** The week of the first alert with each problem. */
  alerts: Record<string, number>
  /** The week in which the last of them was deleted. */
  goneIn?: number
}

/** Call `live` before each week's cron, and `observe` after it. */
export function troubledCustomers({ shop, query, endpoints }: Installation) {
  const fates = Object.fromEntries(
    tenants.map((tenant): [string, Fate] => [tenant, { received: 0, alerts: {} }]),
  )
  const tenantOf = new Map<string, string>()
  let now = 0

  async function begin(tenant: string): Promise<void> {
    const { app, orders } = shop()
    const url = `https://endpoint.example/${tenant}`
    endpoints.set(url, () => {
      // the slow one takes one event a week
      if (tenant === 'slow' ? fates.slow!.received > now - beginsIn : now < endsIn) return 500
      fates[tenant]!.received++
      return 200
    })
    const { id } = await app.store.webhooks.create({
      ...{ stream: 'orders', tenant, url, paused: tenant === 'paused' || tenant === 'forgotten' },
      ...{ ordering: 'stream', maxAttempts: 20, scheduleMs: [0, days(1)], disableAfterMs: null },
    })
    tenantOf.set(id, tenant)
    if (tenant === 'suspended') await app.store.tenants.suspend(tenant)
    const event = { type: 'order.cancelled', tenant, key: tenant, data: { note: '' } } as const
    await orders.publishMany(Array.from({ length: eventsEach }, () => event))
  }

  async function live(week: number): Promise<void> {
    now = week
    if (week === beginsIn) for (const tenant of tenants) await begin(tenant)
    if (week !== endsIn) return
    const { store } = shop().app
    await store.tenants.resume('suspended')
    for (const [id, tenant] of tenantOf) if (tenant === 'paused') await store.webhooks.resume(id)
  }

  async function observe(): Promise<void> {
    const alerts = await query<{ data: JobAlerts['reader.behind'] }>(
      `select data from millrace.events where type = 'reader.behind'`,
    )
    const stored = await query<{ tenant: string }>(
      `select tenant from millrace.events where type = 'order.cancelled'`,
    )
    for (const [id, tenant] of tenantOf) {
      const fate = fates[tenant]!
      for (const { data } of alerts) if (data.reader === id) fate.alerts[data.problem] ??= now
      if (!stored.some((event) => event.tenant === tenant)) fate.goneIn ??= now
    }
  }

  return { fates, live, observe }
}
