// P73: what it costs to choose the options of runs from their events.
//
// It times a started app with 100 empty handlers, from the commit of a backlog until its last run starts. The runs have
// 500 keys: from `runOptions`, or else from their events.
import { defineApp } from '../../src/app/entries/node-app.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import type { Part, Sample } from '../harness/case.ts'
import { addDistance } from '../harness/distance.ts'
import type { Lab } from '../harness/lab.ts'

interface Install {
  org: string
  note: string
}

const keys = 500

/** From the commit of a backlog until its last handler is called. The runs of both contestants have the same keys. */
async function measure(lab: Lab, count: number, roundTripMs: number, chooses: boolean): Promise<Sample> {
  const base = await lab.openBase('run_options')
  // the statistics stay those of empty tables
  await base.pool.query('analyze; alter table millrace.messages set (autovacuum_enabled = off)')
  const address = new URL(base.url)
  const distance = roundTripMs > 0 ? await addDistance(Number(address.port), roundTripMs) : undefined
  address.port = String(distance?.port ?? address.port)
  const app = defineApp({ databaseUrl: address.href, log: silentLog })
  const installs = app.stream<{ installed: Install }>('installs')
  let [left, finish] = [count, (): void => {}]
  const finished = new Promise<void>((resolve) => (finish = resolve))
  app.job(
    'job',
    {
      on: installs.on('installed'),
      localConcurrency: 100,
      runOptions: chooses ? ({ data }) => ({ key: data.org }) : undefined,
    },
    () => void (--left === 0 && finish()),
  )
  await app.start()
  const batch = Array.from({ length: keys }, (_, n) => ({
    type: 'installed' as const,
    key: chooses ? null : `org-${n}`,
    data: { org: `org-${n}`, note: crypto.randomUUID().repeat(53) },
  }))
  await app.store.transaction(async (tx) => {
    for (let sent = 0; sent < count; sent += keys) await installs.publishMany(batch, { tx })
  })
  const startedAt = performance.now()
  await finished
  const rate = (1000 * count) / (performance.now() - startedAt)
  await app.close()
  distance?.close()
  await base.close()
  return { rate }
}

export const runOptions: Part = {
  name: 'run-options',
  async open(lab, { quick }) {
    const count = quick ? keys : 10_000
    return {
      cases: [0, 20].map((roundTripMs) => ({
        id: roundTripMs === 0 ? 'run-options' : 'run-options-far',
        title: `${count.toLocaleString('en')} events of 2 KB for a job, with the database ${roundTripMs} ms away`,
        units: { rate: 'jobs/s' },
        contestants: ['Millrace', 'without runOptions'].map((name, place) => ({
          name,
          measure: () => measure(lab, count, roundTripMs, place === 0),
        })),
      })),
      close: async () => {},
    }
  },
}
