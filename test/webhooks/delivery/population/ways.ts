import type { PlatformOptions } from '../../../runtime/edge/support/driven-platform.ts'
import { withQueue } from '../../../runtime/edge/support/ways.ts'
import { generateEndpoint, type Endpoint } from './generate.ts'

export type Way = keyof typeof ways

/** How events are delivered, to how many endpoints, and how many of those share a play. */
export const ways = {
  forwarder: { options: { forwarders: 1 }, size: 500, together: 50, mostEvents: Infinity },
  // each write starts a drain, which takes long to simulate
  drains: { options: withQueue, size: 100, together: 10, mostEvents: 100 },
} satisfies Record<string, { options: PlatformOptions; size: number; together: number; mostEvents: number }>

/** The endpoints of each play. Those of a play share their flushes, which moves their times a little. */
export function groupsOf(way: Way): Endpoint[][] {
  const { size, together, mostEvents } = ways[way]
  const endpoints: Endpoint[] = []
  for (let number = 0; endpoints.length < size; number++) {
    const endpoint = generateEndpoint(number)
    if (endpoint.events.length <= mostEvents) endpoints.push(endpoint)
  }
  return Array.from({ length: size / together }, (_, n) => endpoints.slice(n * together, (n + 1) * together))
}
