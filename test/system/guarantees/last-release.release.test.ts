import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { dataOf, numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import {
  checkOut,
  formats,
  type Library,
  type Release,
} from '../../upgrade/old-databases/support/releases.ts'
import { testResend } from './resend.ts'

const start = usePlatform()
let release: Release
let ways: Record<string, PlatformOptions>

beforeAll(async () => {
  release = checkOut(formats.at(-1)!)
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

it("W23: the last release's seek replaces a resend, so a stop doesn't undo that seek", async () => {
  const platform = await start({ forwarders: 1 })
  const { webhooks } = platform.store
  const { id } = await platform.webhook('acme')
  await platform.publish(numbered(3, () => ({ key: 'k' })))
  await platform.advance(5_000)
  await platform.time.finish(webhooks.pause(id))
  await webhooks.seek(id, { offset: 0 })
  const { createMillrace } = (await import(`${release.folder}/src/millrace.ts`)) as Library
  const db = createNodePostgresDb({ url: platform.databaseUrl })
  const [first] = (await platform.store.stream('orders').read()).events
  await createMillrace({ db })
    .webhooks.seek(id, { offset: first!.offset })
    .finally(() => db.close())
  expect(await webhooks.stopResend(id)).toMatchObject({ offset: first!.offset, resend: null })
  await webhooks.resume(id)
  await platform.advance(5_000)
  expect(dataOf(platform.endpoints.arrivals)).toEqual([0, 1, 2, 1, 2])
})
