// Generated endpoints get their events no later than with the last two releases. `npm run population` shows the figures.
import { describe, expect, it } from 'vitest'
import { usePlatform } from '../../../runtime/edge/support/use-platform.ts'
import { extent } from '../../../support/extent.ts'
import { readEarlier } from './earlier.ts'
import { judge } from './judge.ts'
import { play } from './play.ts'
import { groupsOf, ways, type Way } from './ways.ts'

const earlier = readEarlier()
const plays = (Object.keys(ways) as Way[]).flatMap((way) =>
  groupsOf(way)
    .slice(0, extent(1, Infinity))
    .map((endpoints) => ({ way, endpoints, from: endpoints[0].number })),
)

describe.for(plays)('$way, with the endpoints from $from on', ({ way, endpoints }) => {
  // a new database for each play, because jitter depends on offsets
  const startPlatform = usePlatform()

  it(
    'W4, W18, W19: no endpoint is worse off than with an earlier release',
    { timeout: 900_000 },
    async () => {
      const figures = await play(await startPlatform(ways[way].options), endpoints)
      const verdicts = endpoints.map((one, n) =>
        judge(way, one, figures[n], earlier.get(`${way} ${one.number}`)),
      )
      expect(verdicts.filter(({ isFaulty }) => isFaulty).map(({ line }) => line)).toEqual([])
    },
  )
})
