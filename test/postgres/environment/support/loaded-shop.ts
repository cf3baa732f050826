import pg from 'pg'
import { runtimeOf } from '../../../../src/app/lifecycle/runtime.ts'
import { captureWebhooks, type DeliveredWebhook } from '../../../../src/app/testing/capture-webhooks.ts'
import { rootKey, type Installation } from '../../../system/year/support/installation.ts'
import { accountsTable, defineShop } from '../../../system/year/support/shop.ts'
import { liveWeek, setUp } from '../../../system/year/support/traffic.ts'
import { openFor } from './original.ts'
import { withKey } from '../../../support/encryption.ts'

export const keys = { MILLRACE_ROOT_KEY: rootKey, ...withKey }

/** A database, and the name of the processes that use it. */
export interface Place {
  url: string
  environment: string | null
}

type OpenShop = Pick<Installation, 'db' | 'shop' | 'query' | 'runCron'>

/** Runs the app of the year's test on a real Postgres. Returns what it has sent to endpoints. */
export async function withShop(
  place: Place,
  work: (shop: OpenShop) => Promise<unknown>,
  env: Record<string, string> = keys,
): Promise<DeliveredWebhook[]> {
  const db = openFor(place, place.environment)
  const shop = defineShop(0)
  const runtime = runtimeOf(shop.app)
  const sent: DeliveredWebhook[] = []
  const runCron = async (): Promise<void> => {
    while ((await runtime.drainAll(3_600_000)).cut);
  }
  const giveBack = runtime.standIn({
    ...{ db, env, ports: runtime.ports, limits: { isTimeStopped: true }, runDue: runCron },
    openSender: () => captureWebhooks(sent, ({ url }) => Number(/\d+$/.exec(url)![0])),
    dispatcher: { wake() {}, isNeeded: () => false },
  })
  try {
    await runtime.ready()
    await work({ db, runCron, shop: () => shop, query: (text, values) => query(place.url, text, values) })
    return sent
  } finally {
    await giveBack()
    await db.close()
  }
}

export async function query<Row>(url: string, text: string, values?: unknown[]): Promise<Row[]> {
  const client = new pg.Client(url)
  await client.connect()
  return (await client.query(text, values).finally(() => client.end())).rows as Row[]
}

/** Leaves finished work, a retry that is due, and a new customer whose events and runs all wait. */
export async function fillShop(place: Place): Promise<void> {
  await query(place.url, accountsTable)
  await withShop(place, async (shop) => {
    const installation = shop as Installation
    const { webhooks } = shop.shop().app.store
    await setUp(installation)
    await webhooks.create({ stream: 'accounts', url: 'https://accounts.example/200' })
    await webhooks.create({
      stream: 'accounts',
      url: 'https://down.example/503',
      scheduleMs: [0, 36e5, 36e5],
    })
    for (const week of [0, 1]) {
      await liveWeek(installation, week)
      await shop.runCron()
    }
    await liveWeek(installation, 4)
    for (const table of ['deliveries', 'webhooks'])
      await shop.query(`update millrace.${table} set due_at = now() where due_at is not null`)
  })
}

/** What the app does next: it finishes the work that waits, and then that of a new order and a new account. */
export interface Outcome {
  /** With their ids. */
  waiting: string[]
  /** Without them, because offsets jump after a move. */
  later: string[]
  runs: unknown[]
  consumers: unknown[]
}

export async function goOn(place: Place): Promise<Outcome> {
  const waiting = await withShop(place, ({ runCron }) => runCron())
  const later = await withShop(place, async ({ shop, runCron }) => {
    await shop().orders.publish({ type: shop().placed, tenant: 'customer-4-', data: { note: 'later' } })
    await query(place.url, `insert into accounts values (99, 'customer-4-', 'later')`)
    await runCron()
  })
  return {
    waiting: waiting.map(({ url, headers, body }) => `${url} ${headers['webhook-id']} ${body}`).toSorted(),
    later: later.map(({ url, body }) => `${url} ${body.replace(/"timestamp":".*?"/, '')}`).toSorted(),
    // alerts go by the clock
    runs: await query(
      place.url,
      `select job, state, count(*) from millrace.job_runs where job <> 'page' group by 1, 2 order by 1, 2`,
    ),
    consumers: await query(
      place.url,
      `select o.consumer, count(e.*) as unread from millrace.offsets o
        left join millrace.events e on e.stream_id = o.stream_id and e.offset > o.offset group by 1 order by 1`,
    ),
  }
}
