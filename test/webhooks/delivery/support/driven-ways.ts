import type { PlatformOptions } from '../../../runtime/edge/support/driven-platform.ts'
import { startedApps, withObjects, withQueue } from '../../../runtime/edge/support/ways.ts'
import { extent } from '../../../support/extent.ts'

/** A way to deliver that keeps times to the second, and the tenant of its webhooks. */
export type DrivenWay = [name: string, options: PlatformOptions, tenant: string | undefined]

const some: DrivenWay[] = [
  ['two forwarders, for a tenant', { forwarders: 2 }, 'acme'],
  ['drains with a platform queue', withQueue, undefined],
]

export const drivenWays: DrivenWay[] = extent(some, [
  ...some,
  ['started apps', startedApps, undefined],
  ['drains in Durable Objects, for a tenant', withObjects, 'acme'],
  ['a serverless app on Node, for a tenant', { app() {}, queue: {} }, 'acme'],
])

/** For costly cases, the short form has one way. Share the files of a guarantee between these two, so that CI has it in both. */
export const forwardersOrAll: DrivenWay[] = extent(some.slice(0, 1), drivenWays)
export const drainsOrAll: DrivenWay[] = extent(some.slice(1), drivenWays)
