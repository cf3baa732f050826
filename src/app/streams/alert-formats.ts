import { alertStream, type JobAlerts } from '../../admin/health/alerts.ts'
import { operationalStream, type WebhookAlerts } from '../../webhooks/registry/operational-events.ts'
import type { Format } from '../../webhooks/sending/formats/own-format.ts'
import type { Declared } from '../lifecycle/declared.ts'
import { readFormats } from './formats.ts'
import type { Variables } from '../jobs/job-types.ts'

/**
 * Formats for the events that Millrace itself publishes, by name.
 *
 * A failing alert can't cause a loop: a webhook on `millrace.webhooks` is only reported when it is disabled.
 */
export type AlertFormats = Record<string, Format<JobAlerts & WebhookAlerts, Variables>>

/** The streams on which Millrace reports trouble. */
const alertStreams: readonly string[] = [alertStream, operationalStream]

/** @throws INVALID_INPUT */
export function declareAlertFormats({ streams }: Declared, given: AlertFormats): void {
  const formats = readFormats(given, 'alertFormats')
  for (const name of alertStreams)
    streams.add(name, { name, formats, retention: undefined, events: undefined })
}
