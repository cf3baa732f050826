// `consumer.reached` (C5). It polls, because a notification would cost every batch. All calls share their statements.
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { ConsumerId } from '../../events/streams/consumer-offsets.ts'
import { assertNotAhead } from '../../events/streams/read-events.ts'
import { storeClosed } from '../../postgres/db/drivers/store-closed.ts'
import { isInsideTransaction } from '../../postgres/db/open-transaction.ts'
import { shareRead } from '../../postgres/db/share-read.ts'
import { readProgress, type Progress } from '../../work/consumers/progress.ts'
import { untilAborted } from '../jobs/until-aborted.ts'
import type { Connections } from '../lifecycle/connections.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import type { Consumer } from './consumer-types.ts'

/** The least time between two statements. */
const gapMs = 20
const longestPauseMs = 1_000

/** Undefined: the database can't be reached at the moment. */
type Read = (item: null) => Promise<Progress | undefined>

/** Makes that method for one consumer. */
export function createReached(runtime: Runtime, id: ConsumerId): Consumer['reached'] {
  const readers = new WeakMap<Connections, Read>()

  async function poll(opened: Connections, offset: number, signal?: AbortSignal): Promise<void> {
    const { clock } = opened.ports
    if (!readers.has(opened)) readers.set(opened, readerOf(runtime, opened, id))
    await runtime.ready()
    await runtime.runDueInTest()
    for (const startedAt = clock.now(); ;) {
      signal?.throwIfAborted()
      if (opened.listener?.isClosed) throw storeClosed()
      const progress = await readers.get(opened)!(null)
      if (progress !== undefined && hasReached(id, progress, offset, runtime.isInTest)) return
      await sleep(clock, Math.min((clock.now() - startedAt) / 4, longestPauseMs), signal)
    }
  }

  return async (offset, options = {}) => {
    assertInteger(offset, 'offset', 0)
    const opened = runtime.open() as Connections
    if (isInsideTransaction(opened.db.drizzle))
      throw invalidInput('reached', "can't wait inside a transaction: call it after the commit")
    await untilAborted('the consumer', options.signal, (signal) => poll(opened, offset, signal))
  }
}

/** @param isInTest nothing tries again by itself */
function hasReached(
  { consumer }: ConsumerId,
  { through, last, failure }: Progress,
  offset: number,
  isInTest: boolean,
): boolean {
  if (through >= offset) return true
  assertNotAhead(offset, last, 'offset')
  if (failure === null || !(failure.isBlocked || isInTest)) return false
  const state = failure.offset === null ? 'is held up' : `keeps failing at the event ${failure.offset}`
  throw new MillraceError('CONFLICT', `the consumer "${consumer}" ${state}: ${failure.error}`, {
    details: { consumer, offset: failure.offset },
  })
}

function readerOf(runtime: Runtime, { db, ports: { clock } }: Connections, id: ConsumerId): Read {
  let sentAt = -Infinity
  return shareRead({
    clock,
    maxItems: Infinity,
    // a test may have faked the timers
    dueAt: () => (runtime.isInTest ? -Infinity : Math.max(clock.now() + 1, sentAt + gapMs)),
    async read(items) {
      sentAt = clock.now()
      const progress = await readProgress(db, id).catch((error: unknown) => {
        if (!isMillraceError(error) || !error.retryable) throw error
        return undefined
      })
      return items.map(() => progress)
    },
  })
}
