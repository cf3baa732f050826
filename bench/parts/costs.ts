// What the platforms bill for one event, one step and an hour of an open page. report/cost-table.ts adds the prices.
//
// It has no goal, and needs Linux. docs/choosing/performance.md has its assumptions. Each count starts when no timer of
// earlier work is pending.
import { setTimeout as delay } from 'node:timers/promises'
import type { Case, Part, Sample } from '../harness/case.ts'
import { addWebhooks } from '../harness/deliveries.ts'
import type { Base, Lab } from '../harness/lab.ts'
import { startMeteredFunctions, startMeteredWorker, type Metered } from '../harness/metered.ts'
import { stepsPerRun } from '../priced-app.ts'

type Start = (databaseUrl: string) => Promise<Metered>
type Measure = (app: Metered, base: Base) => Promise<Sample>

/** Writes come so far apart that each has a wake of its own. */
const pauseMs = 600
/** Vercel ends a function after 300 seconds, and the page then asks for a token and connects again. */
const pageRequestsPerHour = (2 * 3_600) / 300

/** Sends a request, and waits until all that it has started is done. */
async function write(app: Metered, path: string): Promise<void> {
  const { status } = await app.fetch(path)
  if (status !== 204) throw new Error(`the app answered ${status}`)
  do await delay(pauseMs)
  while ((await app.read()).active > 0)
}

const pendingTimers = `select count(*) from (select at from millrace.timers union all select at from millrace.deployment_timers) t
  where t.at > now() - interval '2 seconds'`

/** The drains of a backlog leave timers for the ends of each other's leases. Those must not count for the next case. */
async function untilNoTimer(app: Metered, base: Base): Promise<void> {
  while ((await numberOf(base, pendingTimers)) > 0 || (await app.read()).active > 0) await delay(pauseMs)
}

/** What the meters count during some work, for each of its units. */
async function metered(app: Metered, base: Base, units: number, work: () => Promise<void>): Promise<Sample> {
  await base.countStatements()
  const before = await app.read()
  await work()
  const after = await app.read()
  const names = ['invocations', 'durationMs', 'cpuMs', 'operations'] as const
  const counts = Object.fromEntries(names.map((name) => [name, (after[name] - before[name]) / units]))
  return { ...counts, statements: (await base.countStatements()) / units }
}

async function numberOf({ pool }: Base, query: string): Promise<number> {
  return Number((await pool.query<{ n: string }>(`select (${query})::text as n`)).rows[0]!.n)
}

const storedBytes = `select sum(pg_total_relation_size(c.oid)) from pg_class c
  where c.relnamespace = 'millrace'::regnamespace and c.relkind = 'r'`

/** @param units how many events or steps one item of a write is */
function measureWrites(path: string, units: number, writes: number, batch: number): Measure {
  return async (app, base) => {
    for (let n = 0; n < 2; n++) await write(app, `${path}?count=1`)
    await untilNoTimer(app, base)
    const counts = await metered(app, base, writes * units, async () => {
      for (let n = 0; n < writes; n++) await write(app, `${path}?count=1`)
    })
    // tables grow by whole pages, so this takes many
    const before = await numberOf(base, storedBytes)
    await write(app, `${path}?count=${batch}`)
    return { ...counts, bytes: ((await numberOf(base, storedBytes)) - before) / (batch * units) }
  }
}

function measurePage(seconds: number, isBilledForWaiting: boolean): Measure {
  return async (app, base) => {
    await write(app, '/events?count=1')
    await untilNoTimer(app, base)
    const token = await (await app.fetch('/token')).text()
    const { ok, status, body } = await app.fetch(`/millrace/v1/streams/orders/events?from=now&token=${token}`)
    if (!ok) throw new Error(`the stream answered ${status}`)
    const closing = new AbortController()
    const reading = body!.pipeTo(new WritableStream(), { signal: closing.signal }).catch(() => {})
    // a page polls faster at first
    await delay(4_000)
    const counts = await metered(app, base, seconds / 3_600, () => delay(seconds * 1000))
    closing.abort()
    await reading
    const open = isBilledForWaiting && { invocations: pageRequestsPerHour, durationMs: 3_600_000 }
    return { ...counts, ...open, bytes: 0 }
  }
}

/** The app on a database of its own, with a webhook. */
async function openApp(lab: Lab, name: string, start: Start): Promise<[Metered, Base]> {
  const base = await lab.openBase(name)
  await addWebhooks(base, 'orders', lab.receiver.url, 1, false)
  return [await start(base.url), base]
}

export const costs: Part = {
  async open(lab, { quick }) {
    const [writes, batch, seconds] = quick ? [1, 10, 2] : [5, 100, 8]
    const functions = await openApp(lab, 'costs-functions', startMeteredFunctions)
    const worker = await openApp(lab, 'costs-worker', startMeteredWorker)
    lab.receiver.answerAfter(200)
    const each = (id: string, title: string, onNode: Measure, inWorkerd = onNode): Case => ({
      id: `cost-${id}`,
      title,
      units: {
        ...{ invocations: 'invocations', durationMs: 'ms active', cpuMs: 'CPU ms' },
        ...{ operations: 'operations', statements: 'statements', bytes: 'bytes stored' },
      },
      once: true,
      contestants: [
        { name: 'Node functions', measure: () => onNode(...functions) },
        { name: 'Durable Objects', measure: () => inWorkerd(...worker) },
      ],
    })
    return {
      cases: [
        each(
          'event',
          'one event of 2 KB, delivered to one webhook',
          measureWrites('/events', 1, writes, batch),
        ),
        each(
          'step',
          `one step of a run of ${stepsPerRun}`,
          measureWrites('/runs', stepsPerRun, writes, batch),
        ),
        each(
          'page',
          'one hour of a page that follows a stream',
          measurePage(seconds, true),
          measurePage(seconds, false),
        ),
      ],
      async close() {
        lab.receiver.answerAfter(0)
        for (const [app, base] of [functions, worker]) await app.close().then(() => base.close())
      },
    }
  },
}
