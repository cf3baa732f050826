import type { Db } from '../../postgres/db/port.ts'
import type { Held } from '../queues/message.ts'
import type { BatchParts } from './apply-batch.ts'
import { noteBatch, type Batch } from './batches.ts'

interface Parts extends Pick<BatchParts, 'name' | 'code' | 'timeoutMs'> {
  job: string
  db: Db
  message: Held
}

/** As long as other work may stand still before it counts as stalled. */
const stallMs = 120_000
const stillOpen = 'a batch has been open for over 2 minutes'

/** Names a batch without a time limit that stays open. Call the result at its end: it resolves to whether a failure was stored. */
export function watchOpenBatch(parts: Parts, { place, events }: Batch): () => Promise<boolean> | boolean {
  const { name, job, db, message, timeoutMs } = parts
  const { clock, log } = parts.code.ports
  if (timeoutMs !== undefined) return () => false
  let noted: Promise<boolean> | undefined
  const timer = clock.setTimeout(() => {
    log.warn(
      { consumer: name, offset: events[0]?.offset ?? null },
      `A consumer has stalled: ${stillOpen}. If the handler hangs, restart its process, and give the consumer a \`timeoutMs\``,
    )
    const failure = { offset: null, error: stillOpen, isOver: false }
    // after an error, it may be stored all the same
    noted = noteBatch(db, { job, maxAttempts: null }, message, place, failure).catch(() => true)
  }, stallMs)
  return () => (clock.clearTimeout(timer), noted ?? false)
}
