import { expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { readsOf, type Reads } from '../../support/reads-of.ts'
import { extent } from '../../support/extent.ts'
import { clear, crowd, setUp } from './support/crowd.ts'
import { analyze, stopAutovacuum } from './support/statistics.ts'
import { frequentStatements } from './support/frequent-statements.ts'

const rows = 1_500

async function measure(db: Db): Promise<Map<string, Reads>> {
  const costs = new Map<string, Reads>()
  await frequentStatements(db, async <Result>(name: string, work: (on: Db) => Promise<Result>) => {
    let result: Result
    costs.set(name, await readsOf(db, async (on) => (result = await work(on))))
    return result!
  })
  return costs
}

const statistics = [
  { say: 'nothing', before: [setUp], after: [] },
  { say: 'empty', before: [analyze, setUp], after: [] },
  // with pages but no rows, Postgres expects no rows however large the table gets
  { say: 'emptied', before: [setUp, crowd(100), clear, analyze, setUp], after: [] },
  { say: 'huge', before: [setUp, analyze], after: [analyze] },
]

it.for(extent(statistics.slice(2), statistics))(
  'every frequent statement costs what its batch costs if the statistics say $say',
  async ({ before, after }) => {
    const database = await createMigratedDatabase()
    // one session, which keeps its plans
    const db = createNodePostgresDb({ url: database.url, maxConnections: 1 })
    onTestFinished(() => db.close().then(database.drop))
    for (const text of [stopAutovacuum, ...before]) await db.drizzle.execute(text)
    const few = await measure(db)

    const dearer: string[] = []
    for (const [plans, texts] of Object.entries({ old: [crowd(rows)], new: [...after, 'discard plans'] })) {
      for (const text of texts) await db.drizzle.execute(text)
      for (const [name, { buffers, entries, mostIn }] of await measure(db)) {
        // indexes are a level deeper, and earlier rounds have left dead rows
        if (buffers > 3 * few.get(name)!.buffers + 150 || entries >= rows)
          dearer.push(`${name}, ${plans} plans: ${buffers} buffers, ${entries} entries, most in ${mostIn}`)
      }
    }
    expect(dearer).toEqual([])
  },
)
