import { mediumPage, shortPage } from '../../../../base/api/page-sizes.ts'
import { webhookSettings } from '../../../../base/api/webhook.ts'
import { countLimit } from '../../../../postgres/db/count-limit.ts'
import { maxCountTo } from '../../../../webhooks/registry/get-webhook.ts'
import { defaultOverlapMs, maxOverlapMs } from '../../../../webhooks/registry/rotate-secret.ts'
import { ranged, type RouteHelps } from './help.ts'
import { expiry, limit, ofKey, ofTenant, ofTypes } from './shared-fields.ts'

/** Of webhooks, their deliveries and their tenants. */
export function webhookFields(): RouteHelps {
  const webhook = {
    filter: 'deliver only events that match this [pattern](http.md#filters)',
    disableAfterMs: `disable the webhook when an event fails its last attempt, and every attempt has failed for this long. Null means never (default: ${webhookSettings.disableAfterMs.default})`,
    auth: "the endpoint's [credentials](../webhooks/authentication.md)",
    'auth.type': 'Basic authentication, or OAuth 2 client credentials',
    'auth.username': 'the user name (default: required for `basic`)',
    'auth.password': 'the password (default: required for `basic`)',
    'auth.tokenUrl': 'where Millrace gets access tokens (default: required for `oauth2`)',
    'auth.clientId': "the client's id (default: required for `oauth2`)",
    'auth.clientSecret': "the client's secret (default: required for `oauth2`)",
    'auth.scope': 'OAuth 2 scopes, separated by spaces',
    'auth.audience': 'the API that the access token is for',
    'auth.clientAuth': "how the client's id and secret are sent (default: basic)",
  }
  return {
    'POST /v1/webhooks': webhook,
    'PATCH /v1/webhooks/:id': webhook,
    'GET /v1/webhooks': {
      ...limit(shortPage),
      ...ofTenant,
      '?stream': 'only those of this stream',
      '?agents': "only AI agents' subscriptions, or with `false` only the others (default: all)",
      '?problem':
        'only webhooks with [this problem](../operate/console.md#see-who-needs-attention): `slowed`, `late`, `paused`, `flaky`, `retrying`, `dead` or `any`. Each then has `problems`',
      '?failing': 'only failing webhooks, or with `false` only the others (default: all)',
    },
    'GET /v1/webhooks/:id': {
      '?countTo': ranged('where counts such as `unread` and `dead` stop', {
        min: 1,
        max: maxCountTo,
        default: countLimit(1),
      }),
    },
    'POST /v1/webhooks/:id/resume': { skipWaiting: 'skip the events that have waited' },
    'POST /v1/webhooks/:id/test': { type: 'send the example of this event type' },
    'POST /v1/webhooks/:id/sign': {
      offset:
        "the offset of one of the webhook's events, as its list of deliveries shows it to this key or token",
      type: 'instead of `offset`: an event type that has an example',
    },
    'POST /v1/webhooks/:id/rotate-secret': {
      secret: 'the new signing secret (default: generated)',
      overlapMs: ranged('how long the old secret keeps signing. 0 ends all earlier secrets at once', {
        min: 0,
        max: maxOverlapMs,
        default: defaultOverlapMs,
      }),
    },
    'POST /v1/webhooks/:id/seek': {
      offset: 'continue after this offset. Pass either `offset` or `time`',
      time: 'continue with the first event that was published at or after this time',
      skipRetries: 'earlier events that wait for a retry become dead letters',
      direction:
        'only move this way: `back` never skips, and `forward` never starts a resend (default: either way)',
      dryRun: 'change nothing, and return what the seek would send again or skip as `estimate`',
    },
    'POST /v1/webhooks/:id/redrive': {
      since: 'only events that became dead letters at or after this time',
      until: 'only events that became dead letters before this time (default: now)',
      limit: 'send only this many. The response then has `remaining`, and the `until` to continue with',
    },
    'POST /v1/webhooks/:id/deliveries/:offset/retry': {
      early:
        'if the event waits for a retry and fails again, it keeps its attempts and the time of its next one',
    },
    'POST /v1/webhooks/import': {
      stream: 'the stream of all these webhooks',
      endpoints:
        'each has your own `id`, a `tenant` or `allTenants: true`, and the [fields of a webhook](#post-v1webhooks) except `stream`. `shared: true` accepts that another tenant has the same id and URL',
      dryRun: 'check everything, and create nothing',
    },
    'POST /v1/portal-links': {
      tenant: 'the customer',
      stream: "the stream of the customer's webhooks",
      ...expiry,
      theme: "the portal's appearance",
      'theme.scheme': "the colour scheme (default: the browser's)",
      'theme.accent': 'the colour of buttons and links, such as `#0f726b` (default: built in)',
      'theme.logo': 'the https address of an image',
      language: "the portal's language (default: the browser's, or English)",
      returnUrl: 'where the customer gets a new link after this one has expired',
      readOnly: "the customer can't change anything",
      user: "who opens the link. The history shows it as `by.name`. A key that is bound to a tenant can't set it",
      types: 'show only these event types, such as `invoice.*`. It withholds no event (default: all)',
      format: 'the format of the webhooks that the customer creates',
      formats: 'instead of `format`: the formats that the customer chooses from',
      'formats[].name': "the format's name",
      'formats[].label': 'the name that the customer sees',
    },
    'GET /v1/webhooks/:id/deliveries': {
      ...limit(shortPage),
      ...ofTypes,
      ...ofKey,
      '?search': 'only events that [a search](../operate/console.md#search-for-an-event) for this text finds',
      '?state': 'only `delivered`, `retrying`, `waiting`, `dead` or `skipped` ones',
      '?messageId': 'only the delivery with this `webhook-id` header',
      '?since': 'only events published at or after this time',
      '?until': 'only events published before this time',
    },
    'GET /v1/webhooks/:id/attempts': {
      ...limit(shortPage),
      '?outcome': 'only this outcome: `delivered`, `retry`, `dead` or `disabled`',
      '?offset': 'only the attempts of this event',
      '?since': 'only attempts that ended at or after this time',
      '?until': 'only attempts that ended before this time',
    },
    'GET /v1/webhooks/:id/history': limit(mediumPage),
    'GET /v1/streams/:stream/events/:offset/deliveries': limit(shortPage),

    'PUT /v1/tenants/:tenant': {
      description: 'a name or a note (default: unchanged)',
      maxWebhooks:
        "its portal links and keys can't create more webhooks than this, on all streams together. Null means 500 on each stream (default: unchanged)",
    },
    'GET /v1/tenants': limit(shortPage),
  }
}
