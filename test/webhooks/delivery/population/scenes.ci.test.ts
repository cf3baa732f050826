// Each scene reaches its figures. `npm run population -- --scenes NAME` prints them.
import { describe, expect, it } from 'vitest'
import { usePlatform } from '../../../runtime/edge/support/use-platform.ts'
import { extent } from '../../../support/extent.ts'
import type { History } from './history.ts'
import { faultsOf } from './judge.ts'
import { play } from './play.ts'
import { scenes } from './scenes.ts'
import { ways } from './ways.ts'

const all = Object.entries(scenes)
const cheap = all.filter(([, { isCostly }]) => !isCostly)

describe.for(extent(cheap, all))('the scene %s', ([, { groups, goals }]) => {
  // a new database for each scene, because jitter depends on offsets
  const startPlatform = usePlatform()

  it('W4, W18, W19: reaches its figures within the limits', { timeout: 900_000 }, async () => {
    const histories: History[] = []
    for (const group of groups()) {
      const endpoints = extent(group.slice(0, 1), group)
      histories.push(...(await play(await startPlatform(ways.forwarder.options), endpoints)))
    }
    for (const { name, most, measure } of goals)
      expect.soft(measure(histories), name).toBeLessThanOrEqual(most)
    expect(histories.flatMap((history) => faultsOf('forwarder', history))).toEqual([])
  })
})
