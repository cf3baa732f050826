import { checkName } from '../../../admin/tenants/unknown-names.ts'
import type { queueRoutes } from '../../../base/api/routes/queues.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import { redriveBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { QueueChange } from '../../../base/api/queue.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { configureQueue } from '../../../work/queues/configure-queue.ts'
import { purgeDeadLetters, readDeadLetters, redriveDeadLetters } from '../../../work/queues/dead-letters.ts'
import { getQueueFailure } from '../../../work/queues/failing-queues.ts'
import { getQueueStats, listQueues, type QueueStats } from '../../../work/queues/queue-stats.ts'
import { readJsonObject, readOptionalObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { assertMeantForAll } from '../meant-for-all.ts'
import { boolean, list, integer, integerOf, pageLimit, single } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handlers } from '../resource.ts'
import { jsonText, withData } from '../verbatim.ts'
import type { RouteContext } from '../route-context.ts'

export function queueHandlers({
  db,
  sealer,
  targetPolicy: policy,
}: AppOptions): Handlers<typeof queueRoutes> {
  return {
    async 'GET /v1/queues'(c, query) {
      const limit = pageLimit(query)
      const plain = boolean(query, 'plain')
      const found = await listQueues(db, { after: single(query, 'cursor'), limit: limit + 1, plain })
      const { page: queues, next } = pageOf(found, limit, ({ name }) => name)
      return c.json({ queues: queues.map((queue) => shownTo(c, queue)), next })
    },
    async 'GET /v1/queues/:queue'(c) {
      const queue = c.req.param('queue')
      const stats = await getQueueStats(db, queue)
      if (stats === undefined) throw new MillraceError('NOT_FOUND', `there is no queue "${queue}"`)
      return c.json(shownTo(c, stats))
    },
    /** Creates the queue if needed. */
    async 'PATCH /v1/queues/:queue'(c) {
      const change = (await readJsonObject(c.req.raw)) as QueueChange
      return c.json(
        await configureQueue(dbOf(c, db), c.req.param('queue'), change, { rules: { sealer, policy } }),
      )
    },
    async 'GET /v1/queues/:queue/dead'(c, query) {
      const range = { after: integer(query, 'cursor'), limit: pageLimit(query) }
      const { dead: letters, next } = await readDeadLetters(db, c.req.param('queue'), range)
      return jsonText(c, `{"dead":[${letters.map(withData).join(',')}],"next":${next}}`)
    },
    /** Deletes all dead letters, or those in `?id=`. */
    async 'DELETE /v1/queues/:queue/dead'(c, query) {
      const ids = list(query, 'id')?.map((id) => integerOf(id, 'id', 0))
      if (ids === undefined) assertMeantForAll(c, query)
      const queue = c.req.param('queue')
      const deleted = await purgeDeadLetters(db, queue, { ids })
      return c.json({ deleted, ...(deleted === 0 && (await checkName(db, 'queue', queue))) })
    },
    async 'POST /v1/queues/:queue/redrive'(c) {
      const chosen = parseBody(redriveBody, await readOptionalObject(c.req.raw))
      return c.json({ redriven: await redriveDeadLetters(db, c.req.param('queue'), chosen) })
    },
    async 'GET /v1/queues/:queue/failure'(c) {
      return c.json({ failure: await getQueueFailure(db, c.req.param('queue')) })
    },
  }
}

/**
 * The URL of a target can contain a secret, so keys without the scope `manage`, such as those of workers, only see
 * its host.
 */
function shownTo(c: RouteContext, queue: QueueStats): QueueStats {
  if (queue.target === null || c.caller.grant.scopes.includes('manage')) return queue
  return { ...queue, target: { ...queue.target, url: new URL(queue.target.url).origin } }
}
