/** Another job queue, set up as its documentation recommends for speed. */
export interface QueuePeer {
  name: string
  settings: { batched: string; single: string; inOrder: string }
  /** Sends several in one call. */
  sendMany(data: readonly object[]): Promise<void>
  /** Starts ten handlers, with all batching that there is. Returns how to stop them. */
  start(handle: Handle): Promise<Stop>
  /** Sends messages that have to run one after the other, and works until all are handled. */
  workInOrder(data: readonly object[]): Promise<Worked>
  /** Works with ten handlers until so many are handled. Claims one at a time and finishes one at a time. */
  workSingle(count: number): Promise<Worked>
  close(): Promise<void>
}

/** Gets the data of a message. Parts that tell messages apart give them a number. */
export type Handle = (data: { n: number }) => void
export type Stop = () => Promise<unknown>

/** Runs workers until so many messages are handled. */
export async function workUntil(count: number, start: (handle: Handle) => Promise<Stop>): Promise<Worked> {
  const tally = createTally(count)
  const stop = await start(() => tally.add())
  return tally.all.finally(stop)
}

/** Messages per second, from the first that was handled to the last: what a start costs is not in it. */
export interface Worked {
  rate: number
}

/** Counts handled messages. */
export interface Tally {
  /** So many more are handled. */
  add(count?: number): void
  /** Resolves when all are handled. */
  all: Promise<Worked>
}

/** Counts up to so many. */
export function createTally(count: number): Tally {
  let handled = 0
  let first = 0
  let done: (worked: Worked) => void
  const all = new Promise<Worked>((resolve) => {
    done = resolve
  })
  return {
    all,
    add(more = 1) {
      if (handled === 0) first = performance.now()
      handled += more
      if (handled >= count) done({ rate: count / ((performance.now() - first) / 1000) })
    },
  }
}
