import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { withQueue } from '../../runtime/edge/support/ways.ts'
import { checkOut, lastFormat, type Release } from '../../upgrade/old-databases/support/releases.ts'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { testSeed } from '../../support/random.ts'
import { troubleProcesses } from './chaos.ts'
import { checkHistory } from './check/check-history.ts'
import { checkSilence } from './check/check-silence.ts'
import { runOnPlatform } from './serverless/run-on-platform.ts'
import { roundsOnPlatform } from './silence/rounds-on-platform.ts'

const timeout = 900_000
const seed = testSeed()

async function newDatabase(): Promise<string> {
  const database = await createMigratedDatabase()
  onTestFinished(database.drop)
  return database.url
}

describe('beside the last release', () => {
  let release: Release
  let way: PlatformOptions
  let forwarders: PlatformOptions

  beforeAll(async () => {
    release = checkOut(lastFormat)
    const { createEdge } = await import(`${release.folder}/src/runtime/edge/create-edge.ts`)
    way = { ...withQueue, createEarlierEdge: createEdge }
    forwarders = {
      forwarders: 2,
      earlierDelivery: await import(`${release.folder}/src/runtime/node/start-delivery.ts`),
    }
  }, timeout)
  afterAll(() => release.remove())

  it('W1 W2 W3 W4 W5 W26 N6: hold with its processes beside new ones', { timeout }, async () => {
    const history = await troubleProcesses({ seed, durationMs: 5_000, rounds: extent(3, 20) }, release.script)
    expect(checkHistory(history), `seed ${seed}`).toEqual([])
    expect(history.published.length).toBeGreaterThan(0)
  })

  it('W1 W2 W3 W4 W5 W26 Q1 Q2: hold while drains of both releases are killed', { timeout }, async () => {
    const { violations } = await runOnPlatform(await newDatabase(), { seed, way, kills: extent(30, 500) })
    expect(violations, `seed ${seed}`).toEqual([])
  })

  it('N6: drains of both releases leave nothing due in the silence', { timeout }, async () => {
    const silences = await roundsOnPlatform(await newDatabase(), { seed, way, rounds: extent(4, 100) })
    expect(silences.flatMap(checkSilence), `seed ${seed}`).toEqual([])
  })

  it('N6: forwarders of both releases leave nothing due in the silence', { timeout }, async () => {
    const silences = await roundsOnPlatform(await newDatabase(), {
      seed,
      way: forwarders,
      rounds: extent(12, 200),
    })
    expect(silences.flatMap(checkSilence), `seed ${seed}`).toEqual([])
  })
})
