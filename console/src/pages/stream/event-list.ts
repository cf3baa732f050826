import { useEffect, useReducer, useRef } from 'react'
import { client, type StoredEvent } from '../../api.ts'
import { liveSearch } from './live-search.ts'
import { tenantFilter } from '../../parts/tenant-filter.ts'

/** Which events of a stream are wanted. */
export interface EventFilter {
  stream: string
  types: string[] | undefined
  /** An exact key, from a link. */
  key: string | undefined
  /** What was typed for the key. */
  search: string | undefined
  tenant: string | undefined
  /** Begin below this offset, and do not follow. */
  before: number | undefined
}

/** The events of a stream from the newest one back, as far as they were fetched. */
export interface EventList {
  events: readonly StoredEvent[]
  /** Where to look further back; null: that was the beginning. Undefined: nothing was fetched yet. */
  next: number | null | undefined
  /** Came since, and are not in the list because it is being read further down. */
  waiting: readonly StoredEvent[]
  error: unknown
  /** The server answers, so that what is published shows up. */
  isLive: boolean
}

type Change =
  | { kind: 'page'; events: StoredEvent[]; next: number | null; before?: number }
  | { kind: 'anew'; events: StoredEvent[]; next: number | null; before: number }
  | { kind: 'live'; events: StoredEvent[]; hold: boolean }
  | { kind: 'show' | 'clear' }
  | { kind: 'erased'; offset: number }
  | { kind: 'failed'; error: unknown }
  | { kind: 'connected'; isLive: boolean }

const nothing: EventList = { events: [], next: undefined, waiting: [], error: null, isLive: true }
/** What a live tail has shown: beyond it the oldest go, and come again when somebody scrolls down there. */
const maxLive = 20_000
/** However fast events are published, they are asked for, and drawn, a few times a second. */
const restMs = 200
const flushMs = 50
const pageSize = 100

function change(list: EventList, action: Change): EventList {
  switch (action.kind) {
    case 'clear':
      return nothing
    case 'failed':
      return { ...list, error: action.error }
    case 'connected':
      return { ...list, isLive: action.isLive }
    case 'page':
      // the list's end was fetched anew meanwhile
      if (action.before !== list.next) return list
      return { ...list, events: [...list.events, ...action.events], next: action.next, error: null }
    case 'anew': {
      const newer = list.events.filter(({ offset }) => offset >= action.before)
      return { ...list, events: [...newer, ...action.events], next: action.next }
    }
    case 'erased': {
      const isLeft = ({ offset }: StoredEvent): boolean => offset !== action.offset
      return { ...list, events: list.events.filter(isLeft), waiting: list.waiting.filter(isLeft) }
    }
    case 'show':
      return { ...onTop(list, list.waiting), waiting: [] }
    case 'live': {
      const newest = action.events.toReversed()
      return action.hold ? { ...list, waiting: [...newest, ...list.waiting] } : onTop(list, newest)
    }
  }
}

function onTop(list: EventList, newest: readonly StoredEvent[]): EventList {
  const events = [...newest, ...list.events]
  if (events.length <= maxLive || list.events.length > maxLive) return { ...list, events }
  const kept = events.slice(0, maxLive)
  return { ...list, events: kept, next: kept.at(-1)?.offset ?? null }
}

/**
 * Fetches the newest events and follows the stream from there, so that none is missing in between; `more` fetches
 * older ones.
 *
 * @param isRead whether somebody reads further down, where nothing should move
 */
export function useEventList(filter: EventFilter, isRead: () => boolean) {
  const [list, dispatch] = useReducer(change, nothing)
  const fetching = useRef(false)
  const { stream, key, search, tenant, before } = filter
  const types = filter.types?.join()
  useEffect(() => {
    const stop = new AbortController()
    dispatch({ kind: 'clear' })
    fetching.current = true
    begin({ ...filter, types: types?.split(',') }, { signal: stop.signal, dispatch, isRead })
      .catch((error: unknown) => {
        if (!stop.signal.aborted) dispatch({ kind: 'failed', error })
      })
      .finally(() => (fetching.current = false))
    return () => stop.abort()
    // oxlint-disable-next-line react/exhaustive-deps -- the parts of the filter, not the object
  }, [stream, types, key, search, tenant, before])
  const fetchPage = (before: number, limit: number, signal?: AbortSignal) =>
    client
      .stream(stream)
      .search({ types: filter.types, key, search, ...tenantFilter(tenant), before, limit, signal })
  const more = async (): Promise<void> => {
    if (fetching.current || typeof list.next !== 'number') return
    fetching.current = true
    try {
      dispatch({ kind: 'page', before: list.next, ...(await fetchPage(list.next, pageSize)) })
    } catch (error) {
      dispatch({ kind: 'failed', error })
    } finally {
      fetching.current = false
    }
  }
  /** If some of these events were deleted, older ones may be too, so the list is fetched anew from there. */
  const recheck = async (shown: readonly StoredEvent[], signal: AbortSignal): Promise<void> => {
    if (shown[0] === undefined) return
    const before = shown[0].offset + 1
    const page = await fetchPage(before, Math.min(shown.length, pageSize), signal)
    const left = new Set(page.events.map(({ offset }) => offset))
    if (shown.some(({ offset }) => offset >= (page.next ?? 0) && !left.has(offset)))
      dispatch({ kind: 'anew', before, ...page })
  }
  const remove = (offset: number): void => dispatch({ kind: 'erased', offset })
  return { list, more, recheck, remove, show: () => dispatch({ kind: 'show' }) }
}

interface Following {
  signal: AbortSignal
  dispatch: (action: Change) => void
  isRead: () => boolean
}

/** Resolves with the first page; what comes later is dispatched until the signal aborts. */
async function begin(
  { stream: name, types, key, search, tenant, before }: EventFilter,
  following: Following,
): Promise<void> {
  const { signal, dispatch } = following
  const stream = client.stream(name)
  const from = before ?? (await stream.head({ signal })) + 1
  const page = await stream.search({
    types,
    key,
    search,
    ...tenantFilter(tenant),
    before: from,
    limit: pageSize,
    signal,
  })
  if (signal.aborted) return
  dispatch({ kind: 'page', ...page })
  if (before !== undefined) return
  const events = stream.follow({
    ...{ after: from - 1, types, limit: 1000, signal },
    ...tenantFilter(tenant),
    onInterrupted: () => dispatch({ kind: 'connected', isLive: false }),
    onResumed: () => dispatch({ kind: 'connected', isLive: true }),
  })
  const isFound = search === undefined ? () => true : liveSearch(name, search, signal)
  follow(events, (event) => (key === undefined || event.key === key) && isFound(event), following).catch(
    (error: unknown) => {
      if (!signal.aborted) dispatch({ kind: 'failed', error })
    },
  )
}

/** Takes events in, and rests now and then: what is published meanwhile comes in one page. */
async function follow(
  events: AsyncIterable<StoredEvent>,
  isWanted: (event: StoredEvent) => boolean | Promise<boolean>,
  { signal, dispatch, isRead }: Following,
): Promise<void> {
  let batch: StoredEvent[] = []
  let timer: ReturnType<typeof setTimeout> | undefined
  let restedAt = 0
  const flush = (): void => {
    timer = undefined
    if (batch.length > 0 && !signal.aborted) dispatch({ kind: 'live', events: batch, hold: isRead() })
    batch = []
  }
  for await (const event of events) {
    if (await isWanted(event)) batch.push(event)
    timer ??= setTimeout(flush, flushMs)
    if (performance.now() - restedAt < restMs) continue
    await new Promise((resolve) => setTimeout(resolve, restMs))
    restedAt = performance.now()
  }
  clearTimeout(timer)
}
