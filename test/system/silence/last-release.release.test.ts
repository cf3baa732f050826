import { afterAll, beforeAll, describe } from 'vitest'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { checkOut, lastFormat, type Release } from '../../upgrade/old-databases/support/releases.ts'
import { extent } from '../../support/extent.ts'
import { testPairs } from './support/pairs.ts'
import { useStage } from './support/stage.ts'
import { webhookScene, webhookStates } from './support/webhook-scenes.ts'

const start = useStage()

describe('beside the last release', () => {
  let release: Release
  let drains: PlatformOptions
  let forwarder: PlatformOptions

  beforeAll(async () => {
    release = checkOut(lastFormat)
    const { createEdge } = await import(`${release.folder}/src/runtime/edge/create-edge.ts`)
    drains = { queue: {}, createEarlierEdge: createEdge }
    forwarder = {
      forwarders: 1,
      earlierDelivery: await import(`${release.folder}/src/runtime/node/start-delivery.ts`),
    }
  }, 900_000)
  afterAll(() => release.remove())

  const startBoth: typeof start = (way, jobs) => start(way, jobs, way === 'drains' ? drains : forwarder)

  for (const tenant of [undefined, 'acme'])
    testPairs(startBoth, webhookScene(tenant, webhookStates), extent(23, 3))
})
