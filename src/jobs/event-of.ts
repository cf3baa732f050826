import type { ClaimedMessage } from '../queues/message.ts'
import type { StoredEvent } from '../streams/event.ts'

/** The event that has started a run. Its data is that of the message. */
export interface JobEvent extends Omit<StoredEvent, 'dataText' | 'publishedUs'> {
  stream: string
}

/** Reads what drizzle/functions/route_to_job.sql has put into a message; undefined: no event has started it. */
export function eventOf({ type, key, headers }: ClaimedMessage): JobEvent | undefined {
  if (type === null || headers?.['millrace-stream'] === undefined) return undefined
  const {
    'millrace-stream': stream,
    'millrace-offset': offset,
    'millrace-published-at': publishedAt = '',
    'millrace-tenant': tenant = null,
    ...own
  } = headers
  return {
    ...{ stream, offset: Number(offset), type, key, tenant, publishedAt: new Date(publishedAt) },
    headers: Object.keys(own).length === 0 ? null : own,
  }
}
