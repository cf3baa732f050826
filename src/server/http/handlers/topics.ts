import type { topicRoutes } from '../../../base/api/routes/topics.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import {
  bindQueue,
  listBoundQueues,
  listTopics,
  publishToTopic,
  unbindQueue,
} from '../../../work/queues/topics.ts'
import { dataBodyBytes, readBody } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { parseMessages } from '../message-body.ts'
import { pageLimit, single } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handlers } from '../resource.ts'

export function topicHandlers({ db }: AppOptions): Handlers<typeof topicRoutes> {
  return {
    async 'GET /v1/topics'(c, query) {
      const limit = pageLimit(query)
      const found = await listTopics(db, { after: single(query, 'cursor'), limit: limit + 1 })
      const { page: topics, next } = pageOf(found, limit, ({ topic }) => topic)
      return c.json({ topics, next })
    },
    /** A topic without bound queues isn't an error. */
    async 'GET /v1/topics/:topic'(c, query) {
      const [topic, limit] = [c.req.param('topic'), pageLimit(query)]
      const found = await listBoundQueues(db, topic, { after: single(query, 'cursor'), limit: limit + 1 })
      const { page: queues, next } = pageOf(found, limit, (queue) => queue)
      return c.json({ topic, queues, next })
    },
    async 'POST /v1/topics/:topic/messages'(c) {
      const { text } = await readBody(c.req.raw, { maxBytes: dataBodyBytes })
      const { messages } = parseMessages(text)
      const { queueIds, sent } = await publishToTopic(dbOf(c, db), c.req.param('topic'), messages, {
        traceparent: c.req.header('traceparent'),
      })
      return c.json({ queues: queueIds.length, sent }, 201)
    },
    /** 201 if this request bound the queue, 200 if it was already bound. */
    async 'PUT /v1/topics/:topic/queues/:queue'(c) {
      const names = c.req.param()
      return c.json(names, (await bindQueue(db, names)) ? 201 : 200)
    },
    async 'DELETE /v1/topics/:topic/queues/:queue'(c) {
      const { topic, queue } = c.req.param()
      if (!(await unbindQueue(db, { topic, queue })))
        throw new MillraceError('NOT_FOUND', `the queue "${queue}" is not bound to the topic "${topic}"`)
      return c.body(null, 204)
    },
  }
}
