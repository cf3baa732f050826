import { boolean, integer, object, type Fields } from './json-schema.ts'

/** Counting stops here, so that it takes a limited time. */
export const maxCountedEvents = 100_000

/** How many events a change would delete. */
export interface EventCount {
  events: number
  /** Counting has stopped at 100,000, so there may be more. */
  capped: boolean
}

export const eventCount = object({ events: integer, capped: boolean } satisfies Fields<EventCount>)
