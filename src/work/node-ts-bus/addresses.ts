import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Log } from '../../base/ports/ports.ts'
import { ensureQueue, findQueue } from '../queues/queue-settings.ts'
import { bindQueue, listBindings } from '../queues/topics.ts'
import { topicPrefix } from './topic-name.ts'

/** What must exist before an endpoint can receive. */
export interface Subscriptions {
  queue: string
  topics: readonly string[]
}

/**
 * The queue's number in the database. One statement.
 *
 * @throws ENDPOINT_NOT_FOUND
 */
export async function requireQueue(db: Db, queue: string, options: TxOption = {}): Promise<number> {
  const id = await findQueue(executorFor(db, options), queue)
  if (id !== null) return id
  throw new MillraceError('ENDPOINT_NOT_FOUND', `there is no queue "${queue}"`, { details: { queue } })
}

/** Creates the queue and missing bindings, and removes none. Returns the queue's number. */
export async function provision(db: Db, log: Log, wanted: Subscriptions): Promise<number> {
  const id = await ensureQueue(db, wanted.queue)
  const bound = await boundTopics(db, wanted.queue)
  for (const topic of wanted.topics) {
    if (!bound.has(topic)) await bindQueue(db, { topic, queue: wanted.queue })
  }
  warnOfOthers(log, wanted, bound)
  return id
}

/**
 * Creates nothing, and returns the queue's number.
 *
 * @throws ENDPOINT_NOT_FOUND, naming the topics that the queue is not bound to
 */
export async function verify(db: Db, log: Log, wanted: Subscriptions): Promise<number> {
  const id = await requireQueue(db, wanted.queue)
  const bound = await boundTopics(db, wanted.queue)
  const missing = wanted.topics.filter((topic) => !bound.has(topic))
  if (missing.length > 0) {
    throw new MillraceError(
      'ENDPOINT_NOT_FOUND',
      `queue "${wanted.queue}" is not bound to the topics ${missing.join(', ')}`,
      { details: { queue: wanted.queue, missing } },
    )
  }
  warnOfOthers(log, wanted, bound)
  return id
}

async function boundTopics(db: Db, queue: string): Promise<Set<string>> {
  return new Set((await listBindings(db, { queue })).map(({ topic }) => topic))
}

/**
 * The bus drops messages that nothing handles. Another version of the service may still need the binding, so
 * removing it is left to people.
 */
function warnOfOthers(log: Log, wanted: Subscriptions, bound: Set<string>): void {
  const others = [...bound].filter((topic) => topic.startsWith(topicPrefix) && !wanted.topics.includes(topic))
  if (others.length === 0) return
  log.warn(
    { queue: wanted.queue, topics: others },
    'The queue is bound to messages that this process does not handle',
  )
}
