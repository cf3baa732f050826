import type { RouteName } from '../../../../base/api/routes/routes.ts'

/** About webhooks, their deliveries and their tenants. */
export const webhookNotes = {
  'POST /v1/webhooks': [
    'Each event is a POST with the headers and signature of Standard Webhooks, and the body `{type, ' +
      "timestamp, data}`. For a webhook without a tenant, the body also has the event's `tenant`. Of the " +
      "event's own headers, only `traceparent` is sent, unless you set `eventHeaders`.",
    "Only a 2xx counts as success, and redirects aren't followed. A 410 disables the webhook. " +
      'Everything else is retried on schedule, but not before the time in `Retry-After`.',
    'Changes of state are events on the stream `millrace.webhooks`, with the tenant of the webhook, and ' +
      'its id as their ordering key: `webhook.failing` (for 30 minutes), `webhook.disabled`, `webhook.exhausted` (an event was given up), `webhook.recovered` ' +
      '(the first success after failures) and `webhook.secret_rotated`. To prevent loops, a webhook on ' +
      'that stream only causes `webhook.disabled` and `webhook.secret_rotated`.',
  ],
  'POST /v1/webhooks/import': ['The body can have 1 MiB.'],
  'GET /v1/webhooks': [
    '`failing=true` finds the webhooks that are disabled or currently fail every attempt. It leaves out ' +
      'paused ones and those of suspended tenants, which send nothing. `agents=true` lists the ' +
      'subscriptions of AI agents.',
    'A portal link also gets `quota`. It can create a webhook while `used` is below `max`.',
  ],
  'GET /v1/webhooks/:id': [
    "With `v2a` and `v1a`, `publicKey` is the newest key, and is missing if the server can't decrypt " +
      "the secret. Lists don't have it.",
  ],
  'PATCH /v1/webhooks/:id': [
    'Fields that you leave out stay as they are. Null restores a default, except in `disableAfterMs`. ' +
      'Changed `types` or a changed `filter` apply to the events that the ' +
      "webhook hasn't reached yet.",
  ],
  'POST /v1/webhooks/:id/pause': [
    'Nothing is sent while a webhook is paused or disabled, or its tenant is suspended. Its events wait ' +
      "until you resume it, also those of `seek`, `redrive` and `retry`. Unless `keepUnread` is true, the stream's retention " +
      'deletes them from `missesAt` on, and they count as `missed`.',
  ],
  'POST /v1/webhooks/:id/resume': [
    'Sends the events that have waited, which `unread` counts. `skipWaiting` skips them, and makes waiting retries dead letters. ' +
      'An active webhook skips nothing.',
  ],
  'POST /v1/webhooks/:id/test': [
    "Sends an event of the type `millrace.test`, or the example of `type`, and returns the endpoint's response.",
  ],
  'POST /v1/webhooks/:id/sign': [
    "Returns the request for an event or an example, signed now. It lacks the webhook's `auth`, `secretHeaders` and `headers`. " +
      '`omittedHeaders` names other headers that were left out because they may be secret.',
    'Answers 409 if the webhook leaves the event out, its tenant is suspended, or its format fails or puts the secret into the body.',
  ],
  'POST /v1/webhooks/:id/rotate-secret': [
    "A portal's token never gets a private key. For `v2a` and `v1a`, both `secret` and `publicKey` are " +
      'then the public key.',
  ],
  'POST /v1/webhooks/:id/seek': [
    'Sends every event after the new position, even if it was sent before. That includes the retries and dead ' +
      "letters beyond that position. New events wait behind such a resend, and the webhook's `resend` shows its progress.",
    'With `dryRun`, `estimate` has the `count` of events to send again, and `waitMs`: about how long they would take, or null if ' +
      "the endpoint's pace isn't known. `capped` says that the count has stopped early. `skipped` and `skippedCapped` count the waiting events that it would skip. `offset` and `waiting` then describe the unchanged webhook.",
    '`waiting` counts the earlier events that are still to be retried. `skipRetries` makes them dead letters.',
    "With a portal's token and `skipRetries: false`, a `time` only moves it back.",
  ],
  'POST /v1/webhooks/:id/stop-resend': [
    'Events that the resend has delivered stay delivered. All others are again what they were before the `seek`: delivered, ' +
      'waiting, dead or skipped. If no resend is running, nothing changes.',
  ],
  'POST /v1/webhooks/:id/recover': [
    "Queues dead letters, waiting retries and the events behind them, a key's oldest first, and turns a disabled webhook on. " +
      'A waiting retry that fails again loses no attempt.',
    'One request takes 10,000 events. While `hasMore` is true, repeat it within 30 seconds: the webhook waits for that.',
  ],
  'POST /v1/webhooks/:id/retry': ['One request covers up to 5,000 retries.'],
  'POST /v1/webhooks/:id/deliveries/:offset/retry': [
    'This also works for an event that was delivered, or that a `seek` has skipped.',
  ],
  'POST /v1/webhooks/:id/deliveries/:offset/give-up': [
    'Events that wait behind this one go on. Returns 409 if the event was delivered or skipped.',
  ],
  'GET /v1/webhooks/:id/deliveries': [
    'An event is `delivered` after a 2xx. It is `retrying` after a failure, and `trouble` has the last ' +
      'response, the time of the next attempt (`dueAt`), and that of the next request, which can be an early try (`nextRequestAt`). It is `waiting` if it is next in line, or waits for an earlier one with ' +
      'its ordering key. It is `dead`, a dead letter, if it ran out of attempts or was given up, and `trouble` says why. It is `skipped` if it ' +
      "doesn't match the webhook, is older than it, or was skipped by a `seek` or by its format.",
    "`messageId` is the `webhook-id` header of a delivery's requests, or null if the event was deleted. " +
      'As a parameter, it finds that delivery in one request, however old it is. Otherwise a page covers ' +
      '1,000 events, so with a filter it can be empty and still have a `next`.',
    '`receipts` has each time that the event has arrived, oldest first, with the `status`, the `attempt` and the `url` of that time. A resend adds one.',
    'You can look up an event for as long as it is in its stream. A dead letter stays for at least 30 ' +
      "days, but can't be sent again without its event.",
  ],
  'GET /v1/webhooks/:id/deliveries/:offset': [
    "`body` is in the webhook's current format. With a format in code, there is no `body`, and each attempt has its " +
      "`request`. While the format fails, `trouble.formatError` says why. A tenant's key or token gets a " +
      'general text there, and null as `data`.',
  ],
  'GET /v1/webhooks/:id/attempts': [
    "The log has each success at the first attempt for as long as its event. It keeps a webhook's newest 10,000 " +
      'other attempts for 30 days, with the response. While many webhooks fail, it can have more for a while.',
    'A page can be short or empty, and still have a `next`.',
    "If a process can't decrypt a webhook's secrets, its events wait, and no attempt counts. The log " +
      'and `millrace doctor` show this.',
  ],
  'POST /v1/portal-links': [
    'The link opens a page where a customer manages its webhooks on the stream. The customer can set a ' +
      "webhook's URL, description, types, `auth`, `secretHeaders` and `logAnswers`, and choose one of the link's " +
      "`formats`, but can't see its `headers` and `metadata`. The token in the link gives access to those " +
      "webhooks and the stream's event types, and to nothing else. The link begins with the URL at which " +
      'you called the API, or with `MILLRACE_PUBLIC_URL`.',
  ],
  'GET /v1/tenants': [
    'Lists the tenants that have a webhook or an API key, and those that you have created or suspended, or whose links you have revoked. ' +
      "A tenant that only has events isn't listed. Counts go up to 1,000. `failing` counts the webhooks " +
      'that `GET /v1/webhooks?failing=true` finds.',
  ],
  'POST /v1/tenants/:tenant/suspend': [
    'This also stops test events. The webhooks show `suspended: true`, and keep their own `state`.',
  ],
  'POST /v1/tenants/:tenant/revoke-links': [
    "This includes the tokens of the tenant's runs. All servers refuse them within 10 seconds. API keys and webhooks stay, and later links work.",
  ],
  'GET /v1/tenants/:tenant/erasure-preview': [
    'Counts up to 100,000 events, and then sets `capped`. It also finds a tenant that only has events or runs.',
  ],
  'DELETE /v1/tenants/:tenant': [
    'Erases its events in all streams, its webhooks with their secrets, deliveries and attempts, and ' +
      'its runs, sources, keys and consumers. It also erases what other webhooks and `millrace.webhooks` ' +
      'have stored about its events.',
    'If that takes more than a few seconds, you get a 202 with `done: false`. The server continues, and ' +
      "you can send the request again to see the progress. Until it is done, you can't create webhooks or " +
      "keys for the tenant (409). Events that are published for it in the meantime aren't deleted.",
    'Revoked keys may work for 10 more seconds. Records of a delivery that was in progress are removed ' +
      'after 15 minutes. After 24 hours, so are the `Idempotency-Key` of a publish for several tenants, ' +
      'and the stored ids and counts of a send for several tenants. Schedules, locks and messages without ' +
      "a tenant stay, so delete the customer's data there yourself. The names of streams stay, even if " +
      "the tenant's own key created them.",
  ],
} satisfies Partial<Record<RouteName, string[]>>
