import type { Hono } from 'hono'
import { routesOfWork } from '../../base/api/routes/routes.ts'
import { gateOf } from './admit.ts'
import type { AppOptions } from './context.ts'
import { jobPageHandlers } from './handlers/job-page.ts'
import { jobHandlers } from './handlers/jobs.ts'
import { lockHandlers } from './handlers/locks.ts'
import { queueMessageHandlers } from './handlers/queue-messages.ts'
import { queueHandlers } from './handlers/queues.ts'
import { scheduleHandlers } from './handlers/schedules.ts'
import { topicHandlers } from './handlers/topics.ts'
import { resource } from './resource.ts'

/** An app of any version of Hono. */
type AnyHono = Record<'on' | 'all' | 'fetch', (...given: never) => unknown>

/**
 * Queues, jobs, topics, locks and schedules, for the app's option `workRoutes`. It is optional because it needs the
 * library for cron expressions. On a Hono app of your own, the routes need a key, too.
 */
export function workRoutes(app: AnyHono, options: AppOptions): void {
  const handlers = {
    ...queueHandlers(options),
    ...queueMessageHandlers(options),
    ...jobHandlers(options),
    ...jobPageHandlers(options),
    ...topicHandlers(options),
    ...lockHandlers(options),
    ...scheduleHandlers(options),
  }
  resource(app as Hono, routesOfWork, handlers, { ...options, gate: gateOf(app as Hono, options) })
}
