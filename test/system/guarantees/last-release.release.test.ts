import { afterAll, beforeAll, describe } from 'vitest'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { checkOut, lastFormat, type Release } from '../../upgrade/old-databases/support/releases.ts'
import { testResend } from './resend.ts'

const start = usePlatform()
let release: Release
let ways: Record<string, PlatformOptions>

beforeAll(async () => {
  release = checkOut(lastFormat)
  const { createEdge } = await import(`${release.folder}/src/runtime/edge/create-edge.ts`)
  const earlierDelivery = await import(`${release.folder}/src/runtime/node/start-delivery.ts`)
  ways = {
    'its forwarder alone': { forwarders: 1, earlierDelivery },
    'a forwarder of each': { forwarders: 2, earlierDelivery },
    'drains of each': { queue: {}, createEarlierEdge: createEdge },
  }
}, 900_000)
afterAll(() => release.remove())

describe.for(['its forwarder alone', 'a forwarder of each', 'drains of each'])(
  'beside the last release, with %s',
  (way) => {
    testResend(() => start(ways[way]), extent(4, 20))
  },
)
