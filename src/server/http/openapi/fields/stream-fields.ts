import { maxErasedEvents } from '../../../../admin/tenants/erase-tenant.ts'
import { longPage, mediumPage } from '../../../../base/api/page-sizes.ts'
import { defaultPageEvents, maxPageEvents } from '../../../../events/streams/read-events.ts'
import { defaultToleranceSeconds } from '../../../../webhooks/inbound/schemes/scheme.ts'
import { defaultAlgorithm } from '../../../../webhooks/signing/hmac.ts'
import { capped, required, type RouteHelps } from './help.ts'
import { limit, ofKey, ofTenant, ofTypes, wait } from './shared-fields.ts'

/** Of streams, their consumers and their sources. */
export function streamFields(): RouteHelps {
  const reading = {
    '?limit': capped('the page size', maxPageEvents, defaultPageEvents),
    ...ofTypes,
    ...ofTenant,
    ...wait(),
  }
  return {
    'POST /v1/streams/:stream/events': {
      type: 'what happened, such as `order.placed`',
      data: "the event's payload",
      key: "the ordering key, such as an order's id",
      tenant: "your own id of the event's customer",
      headers: 'your own metadata',
    },
    'GET /v1/streams/:stream/events': {
      ...reading,
      '?after': 'read the events after this offset (default: 0)',
      '?from': 'instead of `after`: `now` skips the existing events',
      '?token': "a [token](#post-v1tokens), for a client that can't send headers",
    },
    'GET /v1/streams/:stream/search': {
      '?before': 'only events before this offset. To continue, pass `next`',
      ...limit(mediumPage),
      ...ofTypes,
      ...ofKey,
      '?search': 'only events that [a search](../operate/console.md#search-for-an-event) for this text finds',
      ...ofTenant,
    },
    'GET /v1/streams': { ...limit(mediumPage), '?prefix': 'only streams whose names begin with this' },
    'PATCH /v1/streams/:stream': {
      retention: 'how long the stream [keeps its events](../operate/retention.md#streams)',
      'retention.ageMs': 'delete events after this long. Null means never (default: unchanged)',
      'retention.count': 'keep this many of the newest events. Null means all (default: unchanged)',
      'retention.keepUnread':
        "how long expired events wait for a consumer or webhook that hasn't read them: null is up to 90 days, true has no end, and false is not at all (default: unchanged)",
    },
    'GET /v1/streams/:stream/retention-preview': {
      '?ageMs': 'count the events that are older than this (default: no limit)',
      '?count': 'count all but this many of the newest events (default: no limit)',
    },
    'DELETE /v1/streams/:stream/events': { '?through': required('the last offset to delete') },
    'POST /v1/streams/:stream/erase': {
      offsets: { description: 'the offsets of the events', maxItems: maxErasedEvents },
    },

    'GET /v1/streams/:stream/consumers/:consumer/events': reading,
    'PUT /v1/streams/:stream/consumers/:consumer': {
      offset: 'the `next` of the page that you have processed',
      from: "that page's `after`. If the saved offset has moved since, you get a 409",
    },
    'POST /v1/streams/:stream/consumers/:consumer/seek': {
      offset: 'continue after this offset. 0 replays the stream',
    },
    'POST /v1/streams/:stream/consumers/:consumer/rebuild': {
      force: "rebuild although the stream's first events were deleted",
    },

    'PUT /v1/sources/:name': {
      provider: 'who sends the requests. `hmac` is for any other sender that signs with a shared secret',
      secret: 'the secret as the provider shows it. During a rotation, pass two, the new one first',
      stream: "where the events go (default: the source's name)",
      tenant:
        'the customer who has its secret, and the tenant of all its events. Leave it out for a source of your own',
      hmac: 'how the sender signs. The provider `hmac` requires it',
      'hmac.header': 'the header with the signature',
      'hmac.prefix': 'the text before the signature, such as `sha256=`',
      'hmac.algorithm': `the hash function (default: ${defaultAlgorithm})`,
      'hmac.encoding': "the signature's encoding (default: hex)",
      'hmac.content':
        'what is signed. It ends with `{body}`, and can contain `{timestamp}` (default: `{body}`)',
      'hmac.timestampHeader': 'the header with the timestamp, in seconds',
      'hmac.timestampPrefix': "the text before a timestamp in the signature's header, such as `t=`",
      'hmac.toleranceSeconds': `how old the timestamp may be (default: ${defaultToleranceSeconds})`,
      'hmac.idHeader':
        "the header with the event's id. Without an id, the same type and body count as a repeat",
      'hmac.idField': 'the path of the id in the body, such as `meta.id`',
      'hmac.typeHeader': "the header with the event's type",
      'hmac.typeField': 'the path of the type in the body',
      endpointId: 'for v2a signatures of Standard Webhooks: the id that came with the public key',
      verifyToken: 'for Meta: the token that you enter there with the address',
    },
    'GET /v1/sources': limit(longPage),
    'GET /in/:name': {
      '?hub.mode': required('Meta sends `subscribe`'),
      '?hub.verify_token': required("the source's `verifyToken`"),
      '?hub.challenge': 'the text to return',
    },
  }
}
