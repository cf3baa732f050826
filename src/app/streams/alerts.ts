import { alertStream, type JobAlerts } from '../../admin/health/alerts.ts'
import type { ReadEventOf } from '../../events/streams/stream-handle.ts'
import { operationalStream, type WebhookAlerts } from '../../webhooks/registry/operational-events.ts'
import type { DeclaredStream } from '../lifecycle/declared.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { createStream, selectionOf } from './app-stream.ts'
import type { AppStream, EventSelection, Filtered, TypeFilter } from './stream-types.ts'

type AboutWebhooks = `webhook.${string}`
type OfJobs<Filter> = ReadEventOf<Filtered<JobAlerts, Filter>>
type OfWebhooks<Filter> = ReadEventOf<Filtered<WebhookAlerts, Filter & AboutWebhooks>>

/** A selection has one stream, so types of both streams make a list. */
type AlertSelection<Filter> = [Filter] extends [TypeFilter<JobAlerts>]
  ? EventSelection<OfJobs<Filter>>
  : [Filter] extends [AboutWebhooks]
    ? EventSelection<OfWebhooks<Filter>>
    : EventSelection<OfJobs<Filter> | OfWebhooks<Filter>>[]

/** `app.alerts` */
export interface Alerts extends Pick<
  AppStream<JobAlerts>,
  'name' | 'read' | 'search' | 'subscribe' | 'consumer' | 'info'
> {
  /**
   * Selects the alerts that start a job. Types that begin with `webhook.` come from the stream `millrace.webhooks`, with
   * the webhook's tenant. Without a type, or with `*`, it only selects those of `millrace.jobs`.
   *
   * @example
   * app.job('tell', { on: app.alerts.on('webhook.disabled') }, ({ event, data }) => mail(event.tenant, data.reason))
   * @throws INVALID_INPUT for a filter that matches no alert
   */
  on<Filter extends TypeFilter<JobAlerts & WebhookAlerts> = '*'>(...types: Filter[]): AlertSelection<Filter>
}

const ofJobs: DeclaredStream = {
  name: alertStream,
  types: ['job.failed', 'job.stalled', 'reader.behind'],
  retention: undefined,
  events: undefined,
}

const ofWebhooks: DeclaredStream = {
  name: operationalStream,
  types: ['webhook.disabled', 'webhook.exhausted', 'webhook.recovered', 'webhook.secret_rotated'],
  retention: undefined,
  events: undefined,
}

export function createAlerts(runtime: Runtime): Alerts {
  return { ...createStream(runtime, ofJobs), on: selectAlerts } as never
}

function selectAlerts(...types: string[]): EventSelection | EventSelection[] {
  const webhookTypes = types.filter((type) => typeof type === 'string' && type.startsWith('webhook.'))
  const others = types.filter((type) => !webhookTypes.includes(type))
  const [jobs, webhooks] = [selectionOf(ofJobs, others), selectionOf(ofWebhooks, webhookTypes)]
  if (webhookTypes.length === 0) return jobs
  return others.length === 0 ? webhooks : [jobs, webhooks]
}
