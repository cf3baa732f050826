// P65: what an event with three jobs writes to the WAL.
//
// It is measured once, with one event at a time, from its publish until its three runs have ended. It is a count of
// bytes, so the database is local. No checkpoint falls into it: after one, Postgres also writes each page that it
// changes for the first time.
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { defineApp } from '../../src/app/entries/node-app.ts'
import type { Part, Sample } from '../harness/case.ts'
import type { Lab } from '../harness/lab.ts'

const jobs = ['receipt', 'ledger', 'search']

/** One event at a time, so that no two share a commit. */
async function measure(lab: Lab, count: number, hasTenant: boolean): Promise<Sample> {
  const base = await lab.openBase('run_bytes')
  const app = defineApp({ databaseUrl: base.url })
  const orders = app.stream('orders')
  for (const name of jobs) app.job(name, { on: orders.on('placed') }, () => {})
  await app.start()
  const numberOf = async (query: string): Promise<number> =>
    Number((await base.pool.query<{ n: string }>(`select (${query}) as n`)).rows[0]!.n)
  const walBytes = (): Promise<number> => numberOf(`pg_current_wal_insert_lsn() - '0/0'`)
  let published = 0
  async function publish(): Promise<void> {
    const data = randomBytes(1350).toString('base64')
    await orders.publish({
      type: 'placed',
      data,
      tenant: hasTenant ? `customer-${published % 10}` : undefined,
    })
    published++
    while ((await numberOf('select count(ended_at) from millrace.runs')) < jobs.length * published)
      await delay(2)
  }
  for (let n = 0; n < 3; n++) await publish()
  const before = await walBytes()
  for (let n = 0; n < count; n++) await publish()
  const wal = ((await walBytes()) - before) / count / 1000
  await app.close()
  await base.close()
  return { wal }
}

export const runBytes: Part = {
  name: 'run-bytes',
  async open(lab, { quick }) {
    const count = quick ? 3 : 150
    return {
      cases: [
        {
          id: 'run-bytes',
          title: 'an incompressible event of 1.8 KB with three jobs',
          units: { wal: 'KB of WAL' },
          once: true,
          contestants: ['Millrace', 'with a tenant'].map((name, place) => ({
            name,
            measure: () => measure(lab, count, place === 1),
          })),
        },
      ],
      close: async () => {},
    }
  },
}
