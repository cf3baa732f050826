import { activityRoutes } from './activity.ts'
import { agentRoutes } from './agents.ts'
import { channelRoutes } from './channels.ts'
import { consumerRoutes } from './consumers.ts'
import { documentRoutes } from './documents.ts'
import { errorRoutes } from './errors.ts'
import { eventTypeRoutes } from './event-types.ts'
import { eventRoutes } from './events.ts'
import { healthRoutes } from './health.ts'
import { jobPageRoutes } from './job-page.ts'
import { jobRoutes } from './jobs.ts'
import { keyRoutes } from './keys.ts'
import { lockRoutes } from './locks.ts'
import { metricsRoutes } from './metrics.ts'
import { overviewRoutes } from './overview.ts'
import { queueMessageRoutes } from './queue-messages.ts'
import { queueRoutes } from './queues.ts'
import { testReceiverRoutes } from './receiver.ts'
import { scheduleRoutes } from './schedules.ts'
import { sessionRoutes } from './sessions.ts'
import { sourceRoutes } from './sources.ts'
import { streamRoutes } from './streams.ts'
import { tenantRoutes } from './tenants.ts'
import { tokenRoutes } from './tokens.ts'
import { topicRoutes } from './topics.ts'
import { webhookActionRoutes } from './webhook-actions.ts'
import { webhookLogRoutes } from './webhook-log.ts'
import { webhookRoutes } from './webhooks.ts'

/** What every app serves. */
export const coreRoutes = {
  ...healthRoutes,
  ...metricsRoutes,
  ...errorRoutes,
  ...sessionRoutes,
  ...overviewRoutes,
  ...activityRoutes,
  ...streamRoutes,
  ...eventRoutes,
  ...eventTypeRoutes,
  ...consumerRoutes,
  ...webhookRoutes,
  ...webhookActionRoutes,
  ...webhookLogRoutes,
  ...sourceRoutes,
  ...tenantRoutes,
  ...channelRoutes,
  ...tokenRoutes,
  ...keyRoutes,
}

/** What the option `workRoutes` adds. */
export const routesOfWork = {
  ...queueRoutes,
  ...queueMessageRoutes,
  ...jobRoutes,
  ...jobPageRoutes,
  ...topicRoutes,
  ...lockRoutes,
  ...scheduleRoutes,
}

/** All routes of the API. */
export const routes = {
  ...coreRoutes,
  ...routesOfWork,
  ...documentRoutes,
  ...agentRoutes,
  ...testReceiverRoutes,
}

/** The method and path of a declared route. */
export type RouteName = keyof typeof routes
