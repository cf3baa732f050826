import { bodyWithData } from './data.ts'
import type { NewMessage } from './queues.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { CallOptions, CreateOptions, PageOptions } from './types.ts'

/** A topic on the server. Its messages go to every queue that is bound to it. */
export interface TopicClient {
  readonly name: string
  /** Sends messages to every bound queue, all or none. If no queue is bound, nothing is sent. */
  publish(messages: readonly NewMessage[], options?: CreateOptions): Promise<{ queues: number; sent: number }>
  /** Returns whether this call bound it. */
  bind(queue: string, options?: CallOptions): Promise<boolean>
  /** @throws NOT_FOUND if it isn't bound */
  unbind(queue: string, options?: CallOptions): Promise<void>
  /** A page of the names of the bound queues. */
  queues(options?: PageOptions): Promise<{ queues: string[]; next: string | null }>
}

/** @throws INVALID_NAME for names that can't be part of a URL */
export function createTopic(send: Send, name: string): TopicClient {
  const path = `/v1/topics/${segment('topic', name)}`
  const binding = (queue: string): string => `${path}/queues/${segment('queue', queue)}`
  return {
    name,
    async publish(messages, { signal, idempotencyKey } = {}) {
      const texts = messages.map((message, index) => bodyWithData(message, `[${index}].`))
      const body = `[${texts.join(',')}]`
      return jsonOf(await send({ method: 'POST', path: `${path}/messages`, body, signal, idempotencyKey }))
    },
    bind: async (queue, { signal } = {}) =>
      (await send({ method: 'PUT', path: binding(queue), signal })).status === 201,
    async unbind(queue, { signal } = {}) {
      await send({ method: 'DELETE', path: binding(queue), signal })
    },
    async queues({ signal, ...range } = {}) {
      const { queues, next } = jsonOf<{ queues: string[]; next: string | null }>(
        await send({ path, query: range, signal }),
      )
      return { queues, next }
    },
  }
}
