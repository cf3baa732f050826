import { alertStream, type JobAlerts } from '../../admin/health/alerts.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { ReadEventOf } from '../../events/streams/stream-handle.ts'
import { operationalStream, type WebhookAlerts } from '../../webhooks/registry/operational-events.ts'
import type { DeclaredStream } from '../lifecycle/declared.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { createStream, selectionOf } from './app-stream.ts'
import type { AppStream, EventSelection, Filtered, TypeFilter } from './stream-types.ts'

type Alert<Filter> = ReadEventOf<Filtered<JobAlerts, Filter> & Filtered<WebhookAlerts, Exclude<Filter, '*'>>>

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
   * @throws INVALID_INPUT for a filter that matches no alert, or for types of both streams: give the job a list of selections
   */
  on<Filter extends TypeFilter<JobAlerts & WebhookAlerts> = '*'>(
    ...types: Filter[]
  ): EventSelection<Alert<Filter>>
}

const ofJobs: DeclaredStream = {
  name: alertStream,
  types: ['job.failed', 'job.stalled', 'reader.behind'],
  retention: undefined,
  events: undefined,
}

const ofWebhooks: DeclaredStream = {
  name: operationalStream,
  types: [
    'webhook.disabled',
    'webhook.exhausted',
    'webhook.failing',
    'webhook.recovered',
    'webhook.secret_rotated',
  ],
  retention: undefined,
  events: undefined,
}

export function createAlerts(runtime: Runtime): Alerts {
  return { ...createStream(runtime, ofJobs), on: selectAlerts } as never
}

function selectAlerts(...types: string[]): EventSelection {
  const { length } = types.filter((type) => typeof type === 'string' && type.startsWith('webhook.'))
  if (length > 0 && length < types.length)
    throw invalidInput(
      'types',
      "are of two streams, so use a list: `on: [app.alerts.on('job.*'), app.alerts.on('webhook.*')]`",
    )
  return selectionOf(length > 0 ? ofWebhooks : ofJobs, types)
}
