import type { Clock } from '../../../base/ports/ports.ts'
import type { EventPage } from '../../../events/streams/read-events.ts'

/** The part of a page that is left for a webhook. */
export interface SharedPage extends EventPage {
  /** The wake count of the stream when the read began. If it has changed since, there may be more. */
  generation: number
}

/** Reads each page of a stream once for all webhooks without a tenant that are at about the same position. */
export interface Pages {
  /** Returns the events of a stream after an offset, from memory if a page there covers it. */
  read(stream: string, after: number): Promise<SharedPage>
  /** Like `read`, but only from memory. */
  peek(stream: string, after: number): SharedPage | null
  /** Call this when a wake arrives: pages read before may miss new events. */
  wake(stream: string): void
  /** Call this when pages may be out of date, as after an erasure or a lost connection. */
  forget(): void
  /**
   * The stream is known to reach up to this offset. Works like {@link wake}, but pages that were read that far stay
   * valid.
   */
  reaches(stream: string, offset: number): void
  /**
   * Reads the next page of a stream that was read before, so that whoever needs it next doesn't have to wait.
   *
   * @returns whether it has events
   */
  readOn(stream: string): Promise<boolean>
  /** How many wakes the stream has had. */
  generation(stream: string): number
}

/**
 * Enough for webhooks that are slightly apart. More pages would survive into V8's old generation and make garbage
 * collection more expensive.
 */
const keptPerStream = 2
/** Pages are at most 4 MiB each, so this limits the memory. */
const keptPages = 16
/** Erased events must not be sent from memory long afterwards. */
const keptMs = 60_000

interface KeptPage {
  stream: string
  after: number
  page: SharedPage
  /** By the monotonic clock. */
  readAt: number
}

/** @param fetchPage reads one page from the database */
export function createPages(
  clock: Pick<Clock, 'now'>,
  fetchPage: (stream: string, after: number) => Promise<EventPage>,
): Pages {
  const generations = new Map<string, number>()
  const underway = new Map<string, Promise<SharedPage>>()
  let kept: KeptPage[] = []
  let forgotten = 0

  const generation = (stream: string): number => generations.get(stream) ?? 0

  function find(stream: string, after: number): SharedPage | null {
    for (const { after: start, page, stream: of, readAt } of kept) {
      if (of !== stream || after < start || after > page.next || clock.now() - readAt > keptMs) continue
      // the end of a page is only the end of the stream if no wake has come since
      if (after < page.next || (!page.more && page.generation === generation(stream))) return page
    }
    return null
  }

  function peek(stream: string, after: number): SharedPage | null {
    const page = find(stream, after)
    return page === null ? null : partOf(page, after)
  }

  async function fetchAndKeep(stream: string, after: number): Promise<SharedPage> {
    const [readAt, before] = [clock.now(), forgotten]
    const page = { generation: generation(stream), ...(await fetchPage(stream, after)) }
    if (forgotten > before) return page
    let ofStream = 1
    const others = kept.filter(
      (old) => old.stream !== stream || (old.after !== after && ofStream++ < keptPerStream),
    )
    kept = [{ stream, after, page, readAt }, ...others].slice(0, keptPages)
    return page
  }

  function wake(stream: string): void {
    generations.set(stream, generation(stream) + 1)
  }

  async function read(stream: string, after: number): Promise<SharedPage> {
    const known = peek(stream, after)
    if (known !== null) return known
    const id = `${generation(stream)} ${after} ${stream}`
    let reading = underway.get(id)
    if (reading === undefined) {
      reading = fetchAndKeep(stream, after).finally(() => underway.delete(id))
      underway.set(id, reading)
    }
    return partOf(await reading, after)
  }

  return {
    read,
    peek,
    wake,
    forget() {
      kept = []
      underway.clear()
      forgotten++
    },
    reaches(stream, offset) {
      const current = generation(stream)
      wake(stream)
      for (const { stream: of, page } of kept)
        if (of === stream && page.generation === current && page.next >= offset) page.generation++
    },
    async readOn(stream) {
      const ends = kept.filter(({ stream: of }) => of === stream).map(({ page }) => page.next)
      // if this fails, whoever needs the page reads it again, and reports the failure
      const page = ends.length === 0 ? null : await read(stream, Math.max(...ends)).catch(() => null)
      return page !== null && page.events.length > 0
    },
    generation,
  }
}

function partOf(page: SharedPage, after: number): SharedPage {
  const { events, next, more, held, horizon, generation } = page
  const from = events.findIndex((event) => event.offset > after)
  return {
    events: from < 0 ? [] : from === 0 ? events : events.slice(from),
    next: Math.max(next, after),
    more,
    held,
    horizon,
    generation,
  }
}
