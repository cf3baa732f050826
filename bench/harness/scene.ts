import { setTimeout as delay } from 'node:timers/promises'
import type pg from 'pg'
import { customer } from './deliveries.ts'
import { startForwarders, type Forwarder } from './named-forwarders.ts'
import { callApi, openInstallation } from './installation.ts'
import type { Lab } from './lab.ts'
import { startScriptedEndpoints, type Answer, type ScriptedEndpoints } from './scripted-endpoints.ts'
import { holdsWithin } from './service.ts'

/** A published event. Its time is by `performance.now()`. */
export interface Published {
  /** Unique in its scene. */
  n: number
  tenant: string
  key: string
  at: number
}

/** An installation with default settings, 50 healthy customers and running forwarders, for one disturbance. */
export interface Scene {
  pool: pg.Pool
  forwarders: Forwarder[]
  endpoints: ScriptedEndpoints
  /** All events so far. */
  published: Published[]
  addCustomer(tenant: string, answer?: Answer): Promise<void>
  /** Publishes an event for each key, in one call. */
  publish(tenant: string, keys: string[]): Promise<Published[]>
  /** Publishes 10 events a second for the 50 customers, or for this one, until `stopTraffic`. */
  startTraffic(tenant?: string): void
  stopTraffic(): Promise<void>
  /**
   * Waits for these events, and returns when the last one arrived. One that hasn't after `withinMs` counts with the time of its key's
   * planned retry. Without such a retry, it counts with the end of the wait.
   */
  lastArrival(events: Published[], withinMs: number): Promise<number>
  close(): Promise<void>
}

const customers = 50
const keysEach = 4
const trafficEveryMs = 100

export async function openScene(lab: Lab, checkout: string, forwarderCount: number): Promise<Scene> {
  const installation = await openInstallation(lab, checkout)
  const { pool } = installation
  const api = await installation.start('serve')
  const endpoints = await startScriptedEndpoints()
  const published: Published[] = []
  const traffic: Promise<void>[] = []
  let hasTraffic = false

  const addCustomer: Scene['addCustomer'] = (tenant, answer = () => 200) =>
    callApi(api, '/v1/webhooks', { stream: 'orders', tenant, url: endpoints.add(tenant, answer) })

  async function publish(tenant: string, keys: string[]): Promise<Published[]> {
    const events = keys.map((key, n) => ({ n: published.length + n, tenant, key, at: performance.now() }))
    published.push(...events)
    const body = events.map(({ n, key }) => ({ type: 'order.placed', tenant, key, data: { n } }))
    await callApi(api, '/v1/streams/orders/events', body)
    return events
  }

  async function publishSteadily(tenant: string | undefined): Promise<void> {
    for (let turn = 0; hasTraffic; turn++) {
      const event = publish(tenant ?? customer(turn % customers), [`k${turn % keysEach}`])
      await Promise.all([event, delay(trafficEveryMs)])
    }
  }

  async function stopTraffic(): Promise<void> {
    hasTraffic = false
    await Promise.all(traffic.splice(0))
  }

  for (let n = 0; n < customers; n++) await addCustomer(customer(n))
  const forwarders = await startForwarders(installation, forwarderCount)
  return {
    pool,
    forwarders,
    endpoints,
    published,
    addCustomer,
    publish,
    stopTraffic,
    startTraffic(tenant) {
      hasTraffic = true
      traffic.push(publishSteadily(tenant))
      // `stopTraffic` throws it, so that the processes are stopped
      traffic.at(-1)!.catch(() => {})
    },
    async lastArrival(events, withinMs) {
      await holdsWithin(withinMs, () => events.every(({ n }) => endpoints.arrivals.has(n)))
      const times: number[] = []
      for (const event of events)
        times.push(endpoints.arrivals.get(event.n) ?? (await plannedAt(pool, event)))
      return Math.max(...times)
    },
    close: () =>
      stopTraffic().finally(async () => {
        await installation.close()
        endpoints.close()
      }),
  }
}

async function plannedAt(pool: pg.Pool, { tenant, key }: Published): Promise<number> {
  const { rows } = await pool.query<{ ms: number }>(
    `select greatest(extract(epoch from max(d.due_at) - now()) * 1000, 0)::float8 as ms
       from millrace.deliveries d join millrace.events e using ("offset")
       where d.state = 'retrying' and e.tenant = $1 and e.key = $2`,
    [tenant, key],
  )
  return performance.now() + rows[0]!.ms
}
