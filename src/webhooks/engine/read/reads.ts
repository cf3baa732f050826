import { lru } from 'tiny-lru'
import { createSlots } from '../../../base/ports/slots.ts'
import type { EventPage } from '../../../events/streams/read-events.ts'

/** About half of the connections of a pool. */
const atOnce = 4
/** Events are large if they have more characters than this on average. */
export const largeChars = 64 * 1024
const maxKnown = 10_000

/**
 * Limits how many reads of events run at once. Streams with large events have places of their own, so that endpoints that
 * hang with megabytes don't delay small events (W4). So have streams that nobody has read yet.
 */
export class Reads {
  readonly #small = createSlots(atOnce)
  readonly #others = createSlots(atOnce)
  /** Streams whose last page had small events. */
  readonly #known = lru<true>(maxKnown)

  isSmall(stream: string): boolean {
    return this.#known.has(stream)
  }

  /** Reads a page of a stream. */
  async page(
    stream: string,
    read: () => Promise<EventPage>,
    isSmall = this.isSmall(stream),
  ): Promise<EventPage> {
    const page = await (isSmall ? this.#small(read) : this.#others(read))
    this.note(stream, page)
    return page
  }

  /** Learns from a page whether its stream has large events. */
  note(stream: string, { events }: EventPage): void {
    const chars = events.reduce((sum, { dataText }) => sum + dataText.length, 0)
    if (chars > largeChars * events.length) this.#known.delete(stream)
    else if (events.length > 0) this.#known.set(stream, true)
  }

  /** Reads something else that has events of a stream. */
  of<Found>(stream: string, read: () => Promise<Found>): Promise<Found> {
    return this.isSmall(stream) ? this.#small(read) : this.#others(read)
  }

  /** Reads something that a claim waits for. */
  first<Found>(read: () => Promise<Found>): Promise<Found> {
    return this.#small(read)
  }
}
