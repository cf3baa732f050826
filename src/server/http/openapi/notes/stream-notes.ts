import type { RouteName } from '../../../../base/api/routes/routes.ts'

/** About streams, their consumers, and the ways that events arrive and leave. */
export const streamNotes = {
  'POST /v1/streams/:stream/events': [
    'Creates the stream if needed. One event returns its `offset`. An array or NDJSON returns ' +
      '`offsets`, and is stored completely or not at all. `data` is any JSON up to 1 MiB and 512 levels, ' +
      'stored byte for byte. Events with the same `key` are delivered in order. `tenant` is the customer ' +
      'that the event belongs to.',
    "If the event's type has a JSON Schema, the data has to match it. Otherwise, nothing is published, " +
      'and you get a 422 `EVENT_INVALID` with `index`, `eventType` and `path`.',
  ],
  'GET /v1/streams/:stream/events': [
    'Returns the events after `after`. Pass `next` as `after` to continue. `from=now` starts with the ' +
      'next event that is published. With `wait`, the ' +
      'server waits for an event before it returns an empty page.',
    '`type` selects types (`order.created`, `order.*`, several separated by commas), and `tenant` a ' +
      'customer. With a filter, a page can be empty even if there are more events. Continue until `next` ' +
      'equals `horizon`.',
    "An event's `webhookId` is the `webhook-id` header that webhooks send with it. A receiver can use it to find " +
      'the events that it has missed.',
    'All streams share one sequence of offsets, so those of one stream have gaps. If `after` is beyond ' +
      'the last offset of the database, you get a 400 `OFFSET_AHEAD`.',
    'With `Accept: text/event-stream`, each event is a server-sent event, with its offset as the `id`. ' +
      '`Last-Event-ID` continues after that offset, and takes precedence over `after` and `from`. The ' +
      'first message is called `position`, and has the offset where reading starts. Server-sent events ' +
      "can't contain carriage returns, so whitespace between JSON tokens can differ from what was " +
      'published.',
  ],
  'GET /v1/streams/:stream/search': [
    'Goes backwards from the newest event, or from `before`, and checks 10,000 events per page. So a ' +
      'page can be empty and still have a `next`.',
  ],
  'GET /v1/streams': ['A key with a `streamPrefix` has to pass `prefix`.'],
  'GET /v1/streams/:stream': [
    'Includes up to 100 consumers, 100 webhooks and 100 jobs with their `unread`, `lagMs` and `missed`. ' +
      '`readerProblems` lists the readers that need attention, and `heldBy` the transactions that hold readers back.',
  ],
  'PATCH /v1/streams/:stream': [
    "Creates the stream if needed. The response has a `warning` if a consumer's rebuild needs every event.",
  ],
  'GET /v1/streams/:stream/retention-preview': [
    'Counts up to 100,000 events, and then sets `capped`. It includes the events that would still wait for a reader.',
  ],
  'GET /v1/streams/:stream/types': [
    "A tenant's key sees the types once the tenant has an event, a consumer or a webhook on the stream.",
  ],
  'GET /v1/streams/:stream/consumers/:consumer': [
    "The offset is 0 before the first save. The consumers of a tenant's key can have the same names as yours " +
      "without a conflict, and never delay a stream's retention.",
  ],
  'POST /v1/streams/:stream/consumers/:consumer/rebuild': [
    "Returns at once, with the offset of the stream's last event. 409 if the consumer has no `reset`, or if events " +
      "were deleted and `force` isn't set. Saving, seeking or deleting such a consumer also needs `manage`.",
  ],
  'POST /v1/streams/:stream/consumers/:consumer/retry': [
    "`retried` is false if the consumer doesn't fail, or if an attempt is running. Then nothing changes.",
  ],
  'GET /v1/streams/:stream/consumers/:consumer/events': [
    'To subscribe, read `/v1/streams/{stream}/events` with the saved offset as `after`.',
  ],
  'DELETE /v1/streams/:stream/agents': [
    'With a slash at the end of the path, which could be an empty id, it also needs `all=true`.',
  ],
  'PUT /v1/sources/:name': [
    'Its events have the headers `source` and `source-id`. Their type is `received` if the request has ' +
      "none. A source that is declared in code can't be changed or deleted here (409). In its app, it " +
      'takes precedence over a stored one with the same name.',
  ],
  'POST /v1/channels/:channel': ['Sends a Postgres notification of at most 7,999 bytes.'],
  'GET /v1/channels/:channel': [
    'The events `reconnected` and `lagged` say that notifications may have been lost.',
  ],
  'POST /v1/tokens': [
    'The token reads the events of one `stream`, for one `tenant` or for all, and can do ' +
      "nothing else. Send it like a key, or as `?token=` with an `EventSource`, which can't send headers. " +
      'It ends with the key that issued it. ' +
      'Event streams end when their token expires. Tokens are only stored for a request with an ' +
      '`Idempotency-Key`.',
  ],
  'POST /mcp': [
    'Speaks the Model Context Protocol 2026-07-28 with its Events extension, and the versions since ' +
      '2025-03-26. The key needs the scope `read`. An agent sees the streams that are open to agents. ' +
      "`app.fetch` doesn't serve this route.",
    '`events/list` says what the agent can subscribe to. `events/subscribe` creates a webhook or renews ' +
      'it, and a new URL has to answer a challenge first. `events/unsubscribe` ends it. `events/poll` ' +
      'takes `{name, arguments, cursor}`, and returns the events after the cursor. `tools/list` and ' +
      '`tools/call` have `list_streams`, `read_events`, `search_events`, `get_event`, `get_deliveries`, ' +
      'and others if you allow them.',
    'The event `event.published` covers every open stream. Its arguments are `{stream, types?, key?, ' +
      "filter?}`, where `filter` is a pattern for the data, as in a webhook's filter. Each described type " +
      'is also an event of its own, such as `orders.order.placed`, with the schema of its data and the ' +
      'arguments `{key?, filter?}`.',
    'A subscription is a webhook with the format `mcp`, strict order and the field `agent`. It lasts 30 ' +
      'days, or as long as the agent asks for (1 minute to 1 year, or forever). Each renewal restarts ' +
      'that time. It also ends when its key is revoked, its stream is closed to agents, or you delete the ' +
      'webhook. One owner can have 10,000 subscriptions, and all keys of a customer count as one owner.',
    'An event gets 5 attempts within 15 minutes. A 410 or 413 only refuses that one event. If the ' +
      'subscription was disabled because every attempt failed, a renewal resumes it. If you pause it, it ' +
      'stays paused. If events were deleted before the agent got them, it receives a `gap`. An event over ' +
      '256 KB is sent without its data, which the agent can get with `get_event`.',
  ],
} satisfies Partial<Record<RouteName, string[]>>
