import type { Db } from '../../postgres/db/port.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import {
  defaultPageEvents,
  maxPageEvents,
  readEvents,
  type EventPage,
  type ReadRange,
} from './read-events.ts'
import { typeMatcher } from './type-filter.ts'

/** Readers that are further behind than this read alone, so that they don't slow down the others. */
const nearOffsets = 1000
/** A page stays in memory until its client has read it, so pages with large events are short. */
const maxBytes = 128 * 1024
/** If a read takes longer than this, its connection may be dead, and the next one starts on another. */
const patienceMs = 8_000

interface Waiting {
  range: ReadRange & { after: number }
  resolve(page: EventPage | Promise<EventPage>): void
}

/** Reads a stream, as {@link readEvents} does. */
export type ReadStream = (stream: string, range: ReadRange) => Promise<EventPage>

/**
 * Shares reads between many readers of the same streams. A wake makes all of them read, and one statement answers
 * those that are at about the same position. A call during a read waits for the next read, which sees everything
 * that woke it (S6).
 */
export function createSharedReads(db: Db, clock: Clock): ReadStream {
  const queues = new Map<string, Waiting[]>()

  async function serve(key: string, stream: string, queue: Waiting[]): Promise<void> {
    // readers that were woken by the same wake call this before we continue
    await Promise.resolve()
    while (queue.length > 0) {
      const all = queue.splice(0)
      const newest = Math.max(...all.map(({ range }) => range.after))
      const near = all.filter(({ range }) => newest - range.after <= nearOffsets)
      for (const alone of near.length === 1 ? all : all.filter((one) => !near.includes(one)))
        alone.resolve(readAlone(db, stream, alone.range))
      if (near.length > 1) await endsWithin(clock, patienceMs, readTogether(db, stream, near))
    }
    queues.delete(key)
  }

  return (stream, range) =>
    new Promise((resolve) => {
      const key = JSON.stringify([stream, range.tenant ?? null])
      const queue = queues.get(key) ?? []
      queue.push({ range: { ...range, after: range.after ?? 0 }, resolve })
      if (queues.has(key)) return
      queues.set(key, queue)
      void serve(key, stream, queue)
    })
}

/** Reads a page for one reader, as short as a shared one. */
export function readAlone(db: Db, stream: string, range: ReadRange): Promise<EventPage> {
  return readEvents(db, stream, range, { maxBytes }).then(shortened)
}

/** One read for all of these readers. */
function readTogether(db: Db, stream: string, readers: Waiting[]): Promise<EventPage> {
  const after = Math.min(...readers.map(({ range }) => range.after))
  const { tenant } = readers[0]!.range
  const reading = readEvents(db, stream, { after, tenant, limit: maxPageEvents })
  for (const { range, resolve } of readers) resolve(reading.then((page) => partOf(page, range)))
  return reading
}

/** Returns the part of a shared page that one reader asked for. */
export function partOf(page: EventPage, range: ReadRange & { after: number }): EventPage {
  const { after, limit = defaultPageEvents, types } = range
  const matches = typeMatcher(types)
  const found = page.events.filter((event) => event.offset > after && matches(event.type))
  if (found.length <= limit) return shortened({ ...page, events: found, next: Math.max(after, page.next) })
  const events = found.slice(0, limit)
  return shortened({ ...page, events, next: events.at(-1)!.offset, more: true })
}

/** Cuts a page off after the events that fit, but keeps at least one. */
function shortened(page: EventPage): EventPage {
  let bytes = 0
  const end = page.events.findIndex(({ dataText }, at) => (bytes += dataText.length) > maxBytes && at > 0)
  if (end === -1) return page
  const events = page.events.slice(0, end)
  return { ...page, events, next: events.at(-1)!.offset, more: true }
}
