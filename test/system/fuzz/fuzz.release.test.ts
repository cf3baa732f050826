import { describe, expect, it } from 'vitest'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { testSeed } from '../../support/random.ts'
import { fuzz } from './fuzz.ts'

const megabyte = 1_048_576
const requests = extent(6_000, 20_000)

describe(`the HTTP API under ${requests} valid, nearly valid and hostile requests`, () => {
  it('answers each as its document says, keeps its memory, and works as before afterwards', async () => {
    const database = await createMigratedDatabase()
    try {
      const report = await fuzz({ databaseUrl: database.url, seed: testSeed(), requests })
      // a fault names its request; the seed repeats the run: npm run fuzz -- --seed …
      expect(report).toMatchObject({ faults: [], neverWentWell: [] })
      // in the short form, the server is still warming up when its heap is first measured
      expect(report.heapGrowthBytes).toBeLessThan(extent(5, 10) * megabyte)
    } finally {
      await database.drop()
    }
    // each request has a limit of its own; this one only ends what hangs elsewhere
  }, 1_800_000)
})
