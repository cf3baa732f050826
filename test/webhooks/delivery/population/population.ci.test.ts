// The limits hold at generated endpoints. `npm run population -- --seed SEED --together ENDPOINT` repeats a play.
import { describe, expect, it } from 'vitest'
import { usePlatform } from '../../../runtime/edge/support/use-platform.ts'
import { extent } from '../../../support/extent.ts'
import { testSeed } from '../../../support/random.ts'
import { faultsOf } from './judge.ts'
import { play } from './play.ts'
import { troubles } from './troubles.ts'
import { groupsOf, ways, type Way } from './ways.ts'

const seed = testSeed()
/** Endpoints take the kinds of trouble in turn, so the short form has each kind once with a forwarder. */
const sizes: Record<Way, number> = { forwarder: extent(troubles.length, 300), drains: extent(3, 30) }
const plays = (Object.keys(ways) as Way[]).flatMap((way) =>
  groupsOf(way, seed, sizes[way]).map((endpoints) => ({ way, endpoints, from: endpoints[0].name })),
)

describe.for(plays)(`$way, with the endpoints of seed ${seed} from $from on`, ({ way, endpoints }) => {
  // a new database for each play, because jitter depends on offsets
  const startPlatform = usePlatform()

  it('W4, W18, W19: no endpoint waits or runs an event beyond the limits', { timeout: 900_000 }, async () => {
    const histories = await play(await startPlatform(ways[way].options), endpoints)
    const faults = histories.flatMap((history) =>
      faultsOf(way, history).map((fault) => `${history.endpoint.name}: ${fault} (${history.endpoint.title})`),
    )
    expect(faults).toEqual([])
  })
})
