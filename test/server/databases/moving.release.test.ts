import { expect, it } from 'vitest'
import { extent } from '../../support/extent.ts'
import { testSeed } from '../../support/random.ts'
import { moveUnderLoad } from './support/moving-load.ts'

const moves = extent(4, 40)

it('S1, W1 to W5: hold for each tenant while tenants are moved at random under load', async () => {
  const seed = testSeed()
  const { violations, mishaps } = await moveUnderLoad(seed, moves)
  expect({ seed, violations: violations.slice(0, 20) }, mishaps.slice(0, 50).join('\n')).toEqual({
    seed,
    violations: [],
  })
}, 1_500_000)
