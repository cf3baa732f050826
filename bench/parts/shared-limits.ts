// P99: what it costs that jobs share a limit.
//
// It times a started app with handlers of 10 ms, from the commit of a backlog until its last run has ended. Ten jobs
// under one `app.limit` have a tenth of the runs each. They compete with one job that has all runs, and the same limit as
// its own. The measurement fails if more handlers run at once than the limit allows.
import { setTimeout as delay } from 'node:timers/promises'
import { defineApp, type App } from '../../src/app/entries/node-app.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import type { Part, Sample } from '../harness/case.ts'
import { addDistance } from '../harness/distance.ts'
import type { Lab } from '../harness/lab.ts'

const concurrency = 20
const handlerMs = 10

function declareJobs(app: App, isShared: boolean, handler: () => Promise<void>) {
  const options = { localConcurrency: concurrency }
  if (!isShared) return [app.job<number>('job', { ...options, concurrency }, handler)]
  const limit = app.limit('provider', { concurrency })
  return Array.from({ length: 10 }, (_, n) => app.job<number>(`job-${n}`, { ...options, limit }, handler))
}

async function measure(lab: Lab, count: number, roundTripMs: number, isShared: boolean): Promise<Sample> {
  const base = await lab.openBase('shared_limits')
  const address = new URL(base.url)
  const distance = roundTripMs > 0 ? await addDistance(Number(address.port), roundTripMs) : undefined
  address.port = String(distance?.port ?? address.port)
  const app = defineApp({ databaseUrl: address.href, log: silentLog })
  let [left, running, most, finish] = [count, 0, 0, (): void => {}]
  const finished = new Promise<void>((resolve) => (finish = resolve))
  const jobs = declareJobs(app, isShared, async () => {
    most = Math.max(most, ++running)
    await delay(handlerMs)
    running--
    if (--left === 0) finish()
  })
  await app.start()
  const batch = Array.from({ length: count / jobs.length }, (_, data) => ({ data }))
  await app.store.transaction(async (tx) => {
    for (const job of jobs) await job.sendMany(batch, { tx })
  })
  const startedAt = performance.now()
  await finished
  const rate = (1000 * count) / (performance.now() - startedAt)
  await app.close()
  distance?.close()
  await base.close()
  if (most > concurrency) throw new Error(`${most} handlers ran at once under a limit of ${concurrency}`)
  return { rate }
}

export const sharedLimits: Part = {
  name: 'shared-limits',
  async open(lab, { quick }) {
    return {
      cases: [0, 20].map((roundTripMs) => {
        const count = quick ? 200 : roundTripMs === 0 ? 1_000 : 400
        return {
          id: roundTripMs === 0 ? 'shared-limits' : 'shared-limits-far',
          title: `${count.toLocaleString('en')} runs of ${handlerMs} ms, ${concurrency} at a time, with the database ${roundTripMs} ms away`,
          units: { rate: 'jobs/s' },
          contestants: ['Millrace', 'one job'].map((name, place) => ({
            name,
            measure: () => measure(lab, count, roundTripMs, place === 0),
          })),
        }
      }),
      close: async () => {},
    }
  },
}
