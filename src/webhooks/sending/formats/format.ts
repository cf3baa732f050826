import type { FormatName } from '../../../base/api/webhook-format.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { isLongerThan } from '../../../base/errors/text.ts'
import type { SendRequest } from '../sender.ts'
import type { Hide } from './sent-request.ts'

/** An event to deliver. */
export interface EventToFormat {
  /** The `webhook-id`: the same on every attempt. */
  id: string
  type: string
  key: string | null
  /** The customer it is about, for receivers that get the events of all customers; null: not included. */
  tenant: string | null
  /** The JSON text of the data, exactly as published. */
  dataText: string
  /** RFC 3339, such as `2026-01-15T12:00:00.000Z`. */
  publishedAt: string
  streamName: string
  /** For the format `mcp`: the name that the agent knows the event by, and its offset as it is shown to the agent. */
  agent?: { event: string; offset: number }
}

/** A body, with `content-type` and the headers that belong to it. */
export interface FormattedEvent extends Pick<SendRequest, 'spellings' | 'keepsHeaders'> {
  contentType: string
  headers: Record<string, string>
  body: string
  /** The headers from a format of the app. They replace the standard ones. */
  own?: Record<string, string>
  /** For a format of the app: removes the secrets from the request that the log keeps. */
  hide?: Hide
}

/**
 * Creates the body of a delivery. The same event always gives the same bytes. The data's text is never parsed, so
 * numbers, key order and escapes stay as published (S9, W2).
 *
 * @throws INVALID_INPUT (field `format`)
 */
export function formatEvent(format: FormatName, event: EventToFormat): FormattedEvent {
  switch (format) {
    case 'standard':
      return standard(event)
    case 'raw':
      return { contentType: 'application/json', headers: {}, body: event.dataText }
    case 'cloudevents':
      return cloudEvent(event)
    case 'cloudevents-binary':
      return binaryCloudEvent(event)
    case 'mcp':
      return { contentType: 'application/json', headers: {}, body: agentEvent(event) }
    default:
      throw invalidInput('format', 'must be standard, raw, cloudevents, cloudevents-binary or mcp')
  }
}

/** Source: Standard Webhooks 1.0.0, "Payload structure". */
function standard({ type, publishedAt, tenant, dataText }: EventToFormat): FormattedEvent {
  const named = tenant === null ? '' : `"tenant":${JSON.stringify(tenant)},`
  const body = `{"type":${JSON.stringify(type)},"timestamp":${JSON.stringify(publishedAt)},${named}"data":${dataText}}`
  return { contentType: 'application/json', headers: {}, body }
}

/** Source: CloudEvents 1.0.2, JSON format, section 3. */
function cloudEvent(event: EventToFormat): FormattedEvent {
  const members = attributesOf(event).map(([name, value]) => `"${name}":${JSON.stringify(value)}`)
  const body = `{${members.join(',')},"datacontenttype":"application/json","data":${event.dataText}}`
  return { contentType: 'application/cloudevents+json; charset=utf-8', headers: {}, body }
}

/** Source: CloudEvents 1.0.2, HTTP protocol binding, section 3.1. */
function binaryCloudEvent(event: EventToFormat): FormattedEvent {
  const headers = attributesOf(event).map(([name, value]) => [`ce-${name}`, encodeHeaderValue(value)])
  return { contentType: 'application/json', headers: Object.fromEntries(headers), body: event.dataText }
}

/** The maximum size that MCP clients accept. */
const maxAgentBytes = 262_144

/**
 * An event in the format of MCP Events. If the data is too large, it is left out, and the agent can request it.
 * Source: MCP Events (SEP-3415), "Event Occurrences".
 */
export function agentEvent(event: EventToFormat): string {
  const { event: name, offset } = event.agent ?? { event: genericEvent, offset: 0 }
  const { id, type, key, tenant, publishedAt, streamName } = event
  const head = { eventId: id, name, timestamp: publishedAt }
  const facts = { stream: streamName, offset, type, key, ...(tenant !== null && { tenant }) }
  // a test event has no place in the stream
  const cursor = offset < 0 ? '' : `,"cursor":"${offset}"`
  const bodyWith = (data: string): string =>
    `${JSON.stringify(head).slice(0, -1)},"data":${JSON.stringify(facts).slice(0, -1)},${data}}${cursor}}`
  const whole = bodyWith(`"data":${event.dataText}`)
  return isLongerThan(whole, maxAgentBytes) ? bodyWith('"omitted":true') : whole
}

/** The event name that covers every type. */
export const genericEvent = 'event.published'

/** The context attributes, always in this order. CloudEvents does not allow an empty subject. */
function attributesOf({ id, type, key, tenant, publishedAt, streamName }: EventToFormat): [string, string][] {
  return [
    ['specversion', '1.0'],
    ['id', id],
    ['source', `/streams/${encodeURIComponent(streamName)}`],
    ['type', type],
    ...(key === null || key === '' ? [] : [['subject', key] satisfies [string, string]]),
    ['time', publishedAt],
    ...(tenant === null ? [] : [['tenant', tenant] satisfies [string, string]]),
  ]
}

/**
 * Percent-encodes, as UTF-8, all but printable ASCII, and space, `"` and `%`.
 * Source: CloudEvents 1.0.2, HTTP protocol binding, section 3.1.3.2.
 */
function encodeHeaderValue(value: string): string {
  // toWellFormed: half a surrogate pair has no UTF-8
  return value.toWellFormed().replace(/[^\x21\x23\x24\x26-\x7e]/gu, encodeURIComponent)
}
