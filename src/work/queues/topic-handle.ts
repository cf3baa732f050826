import type { Calls } from '../../postgres/db/calls.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { encodeMessages, type MessageOf } from './queue-handle.ts'
import type { SendOptions } from './send-arguments.ts'
import { bindQueue, listBindings, publishToTopic, unbindQueue, type TopicPublished } from './topics.ts'

/** A topic. Its messages go to every queue that is bound to it. */
export interface TopicHandle<Data> {
  readonly name: string
  /** Sends messages to every bound queue, all or none. */
  publish(messages: readonly MessageOf<Data>[], options?: SendOptions): Promise<TopicPublished>
  /** Returns whether this call bound it, and not an earlier one. */
  bind(queue: string, options?: TxOption): Promise<boolean>
  /** Returns whether it was bound. */
  unbind(queue: string, options?: TxOption): Promise<boolean>
  /** The names of the bound queues. */
  queues(options?: TxOption): Promise<string[]>
}

export const topicCalls: Calls<TopicHandle<unknown>> = {
  publish: { options: 1, wakes: 'queues', adds: true },
  bind: { options: 1, wakes: 'nobody' },
  unbind: { options: 1, wakes: 'nobody' },
  queues: { options: 0 },
}

/**
 * Creates a handle for a topic. Sends no statement.
 *
 * @throws INVALID_NAME
 */
export function createTopicHandle<Data>(topic: string, db: Db): TopicHandle<Data> {
  assertSharedName('topic', topic)
  return {
    name: topic,
    async publish(messages, options) {
      return publishToTopic(db, topic, encodeMessages(messages), options)
    },
    bind: (queue, options) => bindQueue(db, { topic, queue }, options),
    unbind: (queue, options) => unbindQueue(db, { topic, queue }, options),
    queues: async (options) => (await listBindings(db, { topic }, options)).map(({ queue }) => queue),
  }
}
