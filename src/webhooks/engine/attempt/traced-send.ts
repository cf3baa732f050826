import { inSpan, isTracing, validTraceparent } from '../../../base/ports/tracing.ts'
import type { StoredEvent } from '../../../events/streams/event.ts'
import { withoutInternalHeaders } from '../../../events/streams/internal-headers.ts'
import { requestHeadersOf } from '../../sending/custom-headers.ts'
import type { FormattedEvent } from '../../sending/formats/format.ts'
import type { SendResult } from '../../sending/sender.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'

/** Sends an event together with its own headers. With tracing, the request gets a span. */
export function sendTraced(
  webhook: ClaimedWebhook,
  { headers }: StoredEvent,
  formatted: FormattedEvent,
  send: (formatted: FormattedEvent) => Promise<SendResult>,
): Promise<SendResult> {
  const isTraced = isTracing()
  if (headers === null && !isTraced) return send(formatted)
  const parent = validTraceparent(headers?.traceparent)
  const own = webhook.eventHeaders
    ? requestHeadersOf(withoutInternalHeaders(headers) ?? {}, webhook)
    : undefined
  const sendWith = (traceparent: string | undefined): Promise<SendResult> => {
    const trace = traceparent === undefined ? undefined : { traceparent }
    return send({ ...formatted, headers: { ...own, ...trace, ...formatted.headers } })
  }
  if (!isTraced) return sendWith(parent)
  const attributes = { 'messaging.destination.name': webhook.stream, 'millrace.webhook.id': webhook.id }
  const problemOf = (result: SendResult): string | undefined =>
    result.kind === 'error' ? result.message : undefined
  return inSpan(
    { name: `deliver ${webhook.stream}`, kind: 'client', parent, attributes, problemOf },
    sendWith,
  )
}
