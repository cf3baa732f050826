import type { PublishedMany, PublishedOne } from '../base/api/published.ts'
import { invalidInput } from '../base/errors/millrace-error.ts'
import { jsonTextOf } from '../base/json/json-text-of.ts'
import type { Answer } from './answer-error.ts'
import { dataText, listWithData } from './data.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { EventPage, NewEvent, PublishOptions, ReadEvent, ReadOptions } from './types.ts'

/** Sends a `POST` with the events in one of their three formats. */
export async function postEvents(
  send: Send,
  stream: string,
  body: { text: string; contentType?: string },
  options: PublishOptions,
): Promise<Answer> {
  const { idempotencyKey, signal } = options
  return send({
    method: 'POST',
    path: `/v1/streams/${segment('stream', stream)}/events`,
    body: body.text,
    contentType: body.contentType,
    idempotencyKey,
    signal,
  })
}

/** The response for one event. */
export function toPublishedOne(answer: Answer): PublishedOne {
  return { offset: jsonOf<{ offset: number }>(answer).offset, replayed: isReplay(answer) }
}

/** The response for several events. */
export function toPublishedMany(answer: Answer): PublishedMany {
  return { offsets: jsonOf<{ offsets: number[] }>(answer).offsets, replayed: isReplay(answer) }
}

function isReplay(answer: Answer): boolean {
  return answer.headers.get('idempotent-replayed') === 'true'
}

/**
 * Converts an event to the text of a request. `dataText` is used as it is.
 *
 * @throws INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP
 */
export function eventText(event: NewEvent, at = ''): string {
  const { type, key = null, tenant = null, headers = null } = event
  const members = [`"type":${jsonTextOf(type, `${at}type`)}`, `"data":${dataText(event, at)}`]
  if (key !== null) members.push(`"key":${jsonTextOf(key, `${at}key`)}`)
  if (tenant !== null) members.push(`"tenant":${jsonTextOf(tenant, `${at}tenant`)}`)
  if (headers !== null) members.push(`"headers":${jsonTextOf(headers, `${at}headers`)}`)
  return `{${members.join(',')}}`
}

/** Asks a path for a page of events. {@link toPage} parses the response. */
export async function getEvents(send: Send, path: string, options: ReadOptions): Promise<Answer> {
  const { after, from, limit, types, tenant, waitSeconds, signal } = options
  const query = { after, from, limit, type: typeList(types), tenant, wait: waitSeconds }
  return send({ path, query, signal, waitMs: (waitSeconds ?? 0) * 1000 })
}

/**
 * Converts a type filter to a query parameter.
 *
 * @throws INVALID_INPUT
 */
export function typeList(types: readonly string[] | undefined): string | undefined {
  for (const type of types ?? []) {
    if (type === '' || type.includes(','))
      throw invalidInput('types', 'must not contain an empty entry or a comma')
  }
  return types?.join(',')
}

/** The page in a response. */
export function toPage<Events extends object>(answer: Answer): EventPage<Events> {
  const { next, horizon } = jsonOf<EventPage>(answer)
  return { events: eventsOf(answer), next, horizon }
}

/** The events of a response. Each also has its data as the original text. */
export function eventsOf<Events extends object>(answer: Answer): ReadEvent<Events>[] {
  const events = listWithData<{ publishedAt: string }>(answer, 'events').map((event) => ({
    ...event,
    publishedAt: new Date(event.publishedAt),
  }))
  return events as unknown as ReadEvent<Events>[]
}
