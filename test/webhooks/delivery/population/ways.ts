import type { PlatformOptions } from '../../../runtime/edge/support/driven-platform.ts'
import { withQueue } from '../../../runtime/edge/support/ways.ts'
import { generateEndpoint, type Endpoint } from './generate.ts'

export type Way = 'forwarder' | 'drains'

interface Setup {
  options: PlatformOptions
  /** How many endpoints share a play. */
  together: number
  /** How many requests a webhook can count on having open. */
  places: number
  takes(endpoint: Endpoint): boolean
}

export const ways: Record<Way, Setup> = {
  forwarder: { options: { forwarders: 1 }, together: 50, places: 32, takes: () => true },
  drains: {
    options: withQueue,
    together: 10,
    // a drain shares five places among its webhooks
    places: 1,
    // each write starts a drain, which takes long to simulate
    takes: ({ events }) => events.length <= 200 && new Set(events.map(({ at }) => at)).size <= 70,
  },
}

/** The endpoints of each play. Those of a play share their flushes, which moves their times a little. */
export function groupsOf(way: Way, seed: string, size: number): Endpoint[][] {
  const { together, takes } = ways[way]
  const endpoints: Endpoint[] = []
  for (let number = 0; endpoints.length < size; number++) {
    const endpoint = generateEndpoint(seed, number)
    if (takes(endpoint)) endpoints.push(endpoint)
  }
  return Array.from({ length: Math.ceil(size / together) }, (_, n) =>
    endpoints.slice(n * together, (n + 1) * together),
  )
}
