import { assertInteger } from '../../base/errors/assert.ts'
import type { Db } from '../../postgres/db/port.ts'
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { tenantField, assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import type { Clock, Log } from '../../base/ports/ports.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import { createTurns } from '../../base/ports/in-turn.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { AttachWaker, Waker } from '../../base/ports/waker.ts'
import { createPatience, type Patience } from '../../base/ports/deadline.ts'
import { saveOffset, type ConsumerId } from './consumer-offsets.ts'
import type { StoredEvent } from './event.ts'
import { createHeldPace, type HeldPace } from './held-pace.ts'
import { assertStart, newestOffset } from './newest-offset.ts'
import { readEvents, type ReadRange } from './read-events.ts'
import { trackOffset, type OffsetTracker, type OwnSaves } from './track-offset.ts'
import { eq } from 'drizzle-orm'
import { translated } from '../../postgres/db/run.ts'

/** Options of {@link follow}. */
export interface FollowOptions {
  /** Ends the subscription. */
  signal?: AbortSignal
  /** Only events of these types, or of patterns such as `order.*`. Default: all. */
  types?: readonly string[]
  /** Only the events of this tenant. Default: all. */
  tenant?: string
  /** Start after this offset. Default: 0, or a reader's saved offset. */
  after?: number | undefined
  /** Instead of `after`: start with the events that are published after you ask for the first one. */
  from?: 'now' | undefined
  /** How many events to read ahead: 1 to 1000, default 100. Reading waits for a slow consumer. */
  buffer?: number
}

/**
 * Options of a consumer's subscription. It starts at the saved offset. It obeys a seek back at its next save, or when it has caught up (S12).
 * Once its handle has saved, catching up also moves the offset past the events that its filter leaves out (S11). With `after` or `from`, it does none of this.
 */
export type SubscribeOptions = FollowOptions

/** The events of a stream as they arrive. It only ends when you abort or close it. */
export interface Following<Event = StoredEvent> extends AsyncIterableIterator<Event> {
  /** The offset of the last event that was yielded; null before the first (S8). */
  readonly position: number | null
  /**
   * Returns the next event if one is available now, and otherwise null. To wait for events, use `for await`.
   *
   * @example
   * const event = await subscription.tryNext()
   * @throws STORE_CLOSED if the store was closed
   */
  tryNext(): Promise<Event | null>
  /**
   * Ends the subscription, and with it a loop that waits for the next event.
   *
   * @example
   * subscription.close()
   */
  close(): void
}

/** The events of a stream as they arrive, for a consumer that can save its position. */
export interface Subscription<Event = StoredEvent> extends Following<Event> {
  /**
   * The offset from which the last yielded event continues, like a page's `after`; 0 before the first event.
   *
   * @example
   * await billing.save(event.offset, { from: subscription.after, tx })
   */
  readonly after: number
  /**
   * Saves the offset of the last event that was yielded, or a later offset if the filter has left out the next events.
   * Returns the saved offset. Does nothing before the first event (S8).
   *
   * @example
   * await subscription.save()
   * @throws STORE_CLOSED if the store was closed
   */
  save(): Promise<number | null>
}

/** What a subscription needs. */
export interface SubscribeParts {
  db: Db
  attach: AttachWaker
  clock: Clock
  log?: Log
  /** Throws STORE_CLOSED if the store was closed. */
  assertOpen?: () => void
}

/** The pause before trying again if the database can't be reached. */
const retry = { minMs: 50, maxMs: 2_000 }

/** A stream, and how to decode its events. */
export interface Followed<Event> {
  stream: string
  /**
   * If it throws, the event doesn't count as yielded: `position` stays before it, and the next call tries it again.
   */
  decode: (event: StoredEvent) => Event
}

/** Subscribes a consumer to a stream. Like {@link follow}, but starts at the saved offset. */
export function subscribe<Event>(
  parts: SubscribeParts,
  id: ConsumerId,
  saves: OwnSaves,
  { decode, ...options }: SubscribeOptions & Pick<Followed<Event>, 'decode'>,
): Subscription<Event> {
  const isAtSaved = (options.after ?? options.from ?? null) === null
  const state = begin(parts, id.stream, options, isAtSaved ? trackOffset(parts.db, id, saves) : undefined)
  const subscription = Object.assign(iterate(state, decode), {
    after: 0,
    async save(...given: unknown[]) {
      // with `{ tx }`, it would still commit by itself
      assertArguments([], given)
      if (state.position === null) {
        parts.assertOpen?.()
        return null
      }
      const offset = await saveOffset(parts.db, id, Math.max(state.position, state.passed), {
        guard: state.tracker,
      })
      Object.assign(saves, { hasAny: true, last: { offset } })
      return offset
    },
  })
  return Object.defineProperty(subscription, 'after', { get: () => state.previous })
}

/**
 * Yields all events of a stream, then new ones as they arrive. The stream doesn't have to exist yet. It survives
 * lost connections (S7) and also works without wakes, only slower (N4). It only reads when the caller asks for
 * events.
 *
 * @throws INVALID_INPUT; the first `next` also throws INVALID_NAME, OFFSET_AHEAD, STORE_CLOSED
 */
export function follow<Event>(
  parts: SubscribeParts,
  { stream, decode }: Followed<Event>,
  options: FollowOptions = {},
): Following<Event> {
  return iterate(begin(parts, stream, options), decode)
}

function begin(
  parts: SubscribeParts,
  stream: string,
  options: FollowOptions,
  tracker?: OffsetTracker,
): State {
  assertStart(options)
  assertTenantOrAll(options)
  const state: State = {
    ...{ parts, stream, options, tracker, stop: new AbortController(), storeClosed: false },
    ...{
      buffer: [],
      after: null,
      position: null,
      done: 0,
      previous: 0,
      passed: 0,
      waker: null,
      known: false,
    },
    ...{
      held: createHeldPace(),
      inTurn: createTurns(),
      patience: createPatience(parts.clock, 'reading the stream'),
    },
  }
  const { stop } = state
  if (options.signal?.aborted) end(state)
  else options.signal?.addEventListener('abort', () => end(state), { once: true, signal: stop.signal })
  return state
}

function iterate<Event>(state: State, decode: Followed<Event>['decode']): Following<Event> {
  const take = (): Promise<Event | undefined> => takeOrRead(state, decode)
  return {
    get position() {
      return state.position
    },
    next: () => state.inTurn(() => nextEvent(state, take)),
    tryNext: () =>
      state.inTurn(async () => {
        const event = await take()
        if (state.storeClosed) throw storeClosed()
        return event ?? null
      }),
    close: () => end(state),
    async return() {
      end(state)
      return { done: true, value: undefined }
    },
    [Symbol.asyncIterator]() {
      return this
    },
  }
}

interface State {
  parts: SubscribeParts
  stream: string
  options: FollowOptions
  /** Absent: it has nothing to do with a saved offset. */
  tracker: OffsetTracker | undefined
  stop: AbortController
  /** It ended because the store was closed. */
  storeClosed: boolean
  buffer: StoredEvent[]
  /** Where to continue reading; null before the first read. */
  after: number | null
  position: number | null
  /** The saved offset of a consumer that has saved every yielded event. */
  done: number
  /** What that was before the last event was yielded. */
  previous: number
  /** How far it had read when it last caught up. */
  passed: number
  waker: Waker | null
  /** The waker is for this stream only. Before the stream exists, it is for all streams. */
  known: boolean
  held: HeldPace
  /** Handles calls one after the other. */
  inTurn: ReturnType<typeof createTurns>
  patience: Patience
}

function end(state: State): void {
  state.stop.abort()
  if (state.tracker !== undefined) state.tracker.hasEnded = true
  detach(state)
  state.buffer = []
}

function endWithStore(state: State): void {
  state.storeClosed = true
  end(state)
}

function storeClosed(): MillraceError {
  return new MillraceError('STORE_CLOSED', 'the store was closed')
}

async function nextEvent<Event>(
  state: State,
  take: () => Promise<Event | undefined>,
): Promise<IteratorResult<Event>> {
  const { signal } = state.stop
  while (!signal.aborted) {
    const event = await take()
    if (signal.aborted) break
    if (event !== undefined) return { done: false, value: event }
    const why = await state.waker?.wait({ signal, dueInMs: state.held.waitMs() })
    if (why === 'aborted' && !signal.aborted) endWithStore(state)
  }
  return { done: true, value: undefined }
}

/** Takes an event from the buffer, or reads from the database, and retries until the database answers. */
async function takeOrRead<Event>(
  state: State,
  decode: (event: StoredEvent) => Event,
): Promise<Event | undefined> {
  const backoff = createBackoff(retry)
  while (!state.stop.signal.aborted) {
    try {
      if (state.tracker?.isOutdated) startAgain(state)
      if (state.buffer.length === 0) await fill(state)
      return yieldFirst(state, decode)
    } catch (error) {
      if (state.stop.signal.aborted) return undefined
      if (isMillraceError(error) && error.code === 'STORE_CLOSED' && state.waker !== null) {
        endWithStore(state)
        return undefined
      }
      if (!isMillraceError(error) || !error.retryable) {
        // the caller has given up, so nobody will call `return`
        detach(state)
        throw error
      }
      await sleep(state.parts.clock, backoff.next(), state.stop.signal)
    }
  }
  return undefined
}

/** Moves the position only after the event was decoded: an event that fails wasn't yielded (S8). */
function yieldFirst<Event>(state: State, decode: (event: StoredEvent) => Event): Event | undefined {
  const [first] = state.buffer
  if (first === undefined) return undefined
  const event = decode(first)
  state.buffer.shift()
  state.previous = state.done
  state.position = state.done = first.offset
  state.tracker?.guardSaves(first.offset)
  return event
}

async function fill(state: State): Promise<void> {
  const { parts, stream, options } = state
  const limit = assertInteger(options.buffer ?? 100, 'buffer', 1, 1000)
  await attach(state)
  let more = true
  while (more && state.buffer.length === 0 && !state.stop.signal.aborted) {
    state.after ??= state.done = options.after ?? (await answerTo(state, startOf(state)))
    const range: ReadRange = {
      after: state.after,
      limit,
      types: options.types,
      ...tenantField(options.tenant),
    }
    const page = await answerTo(state, readEvents(parts.db, stream, range))
    if (state.stop.signal.aborted) return
    state.buffer = page.events
    state.after = page.next
    state.held.saw(page)
    more = page.more || (page.events.length === 0 && (await catchUp(state, page.next)))
  }
  if (state.buffer.length > 0) state.waker?.active()
}

/** Compares the end of the stream with the saved offset. Returns whether there is more to read, because that has moved back. */
async function catchUp(state: State, next: number): Promise<boolean> {
  if (state.tracker === undefined) return false
  state.passed = next
  const found = await answerTo(state, state.tracker.compare(state.done, next))
  if (found === null) return false
  const { saved, isMovedBack } = found
  if (isMovedBack) startAgain(state)
  else if (state.done < saved && saved <= next) state.done = saved
  return isMovedBack
}

/** The next read begins at the saved offset. */
function startAgain(state: State): void {
  Object.assign(state, { buffer: [], after: null, passed: 0, position: null })
}

async function startOf({ parts, stream, options, tracker }: State): Promise<number> {
  return options.from === 'now' ? newestOffset(parts.db, stream, options.tenant) : (tracker?.start() ?? 0)
}

/** Waits for the database's answer, unless the subscription ends first. */
function answerTo<T>({ patience, stop }: State, question: Promise<T>): Promise<T> {
  return patience(question, stop.signal)
}

/** Listens first, then reads: a commit in between wakes us (S6). */
async function attach(state: State): Promise<void> {
  if (state.known && state.waker !== null) return
  const { parts, stream } = state
  state.waker ??= parts.attach('all')
  const streamId = await answerTo(state, findStream(parts.db, stream))
  if (streamId === null || state.stop.signal.aborted) return
  const everybodys = state.waker
  state.waker = parts.attach(`s${streamId}`)
  state.known = true
  everybodys.close()
}

function detach(state: State): void {
  state.waker?.close()
  state.waker = null
  state.known = false
}

/** The stream's number in the database, which wakes use; null if there is no such stream. One statement. */
export async function findStream(db: Db, stream: string): Promise<number | null> {
  const { streams } = db.tables
  const [row] = await translated(
    db.drizzle.select({ id: streams.id }).from(streams).where(eq(streams.name, stream)),
  )
  return row?.id ?? null
}
