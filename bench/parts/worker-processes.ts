// P100: how much more four worker processes finish than one.
//
// Each process runs one job with the default options, so ten runs at a time, and its handler waits 50 ms. Both sides get the same
// number of runs for each process, in one transaction. The time counts from its commit until the database has no run left. A smaller
// backlog warms the processes up first. The measurement fails unless all runs have succeeded.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { sql } from 'drizzle-orm'
import type { Db } from '../../src/postgres/db/port.ts'
import { runQuery } from '../../src/postgres/db/run.ts'
import { sendMessages } from '../../src/work/queues/send-messages.ts'
import { compiled } from '../../test/support/compiled.ts'
import type { Part, Sample } from '../harness/case.ts'
import type { Lab } from '../harness/lab.ts'

const handlerMs = 50
const batchSize = 100

/** Returns the runs per second. */
async function finish(db: Db, count: number): Promise<number> {
  const batch = Array.from({ length: batchSize }, () => ({ dataText: String(handlerMs) }))
  await db.transaction(async ({ drizzle: tx }) => {
    for (let sent = 0; sent < count; sent += batchSize) await sendMessages(db, 'wait', batch, { tx })
  })
  const startedAt = performance.now()
  while ((await runQuery(db, sql`select 1 as found from ${db.tables.messages} limit 1`)).length > 0)
    await delay(25)
  const rate = (1000 * count) / (performance.now() - startedAt)
  const failed = await runQuery(db, sql`select 1 as found from ${db.tables.deadLetters} limit 1`)
  if (failed.length > 0) throw new Error('a run has failed')
  return rate
}

async function measure(lab: Lab, processes: number, runsForEach: number): Promise<Sample> {
  const base = await lab.openBase('worker_processes')
  const options = { env: { DATABASE_URL: base.url }, execArgv: [] }
  const workers = Array.from({ length: processes }, () => fork(compiled('bench/waiting-app.ts'), options))
  try {
    await Promise.all(workers.map((worker) => once(worker, 'message')))
    await finish(base.db, processes * batchSize)
    return { rate: await finish(base.db, processes * runsForEach) }
  } finally {
    await Promise.all(workers.map((worker) => worker.kill() && once(worker, 'exit')))
    await base.close()
  }
}

export const workerProcesses: Part = {
  name: 'worker-processes',
  async open(lab, { quick }) {
    const runsForEach = quick ? 200 : 2_000
    return {
      cases: [
        {
          id: 'worker-processes',
          title: `${runsForEach.toLocaleString('en')} runs of ${handlerMs} ms for each worker process, ten at a time in each`,
          units: { rate: 'jobs/s' },
          contestants: [
            { name: 'Millrace', settings: 'four processes', measure: () => measure(lab, 4, runsForEach) },
            { name: 'one process', measure: () => measure(lab, 1, runsForEach) },
          ],
        },
      ],
      close: async () => {},
    }
  },
}
