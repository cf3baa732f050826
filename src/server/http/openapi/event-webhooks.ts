import type { StreamEventType } from '../../../events/event-types/event-types-handle.ts'
import { text, time } from '../../../base/api/json-schema.ts'
import { escapePointer } from '../../../base/json/validation/check.ts'
import { mapSchema } from '../../../base/json/map-schema.ts'
import { withoutNullable } from '../../../base/json/without-nullable.ts'
import type { Grant } from '../../../admin/keys/api-key.ts'
import { listAllTypes } from '../../../events/event-types/event-types-handle.ts'
import type { Db } from '../../../postgres/db/port.ts'
import type { OpenApi } from './document.ts'

/** Event types belong to the operator, so strangers and customers don't see all of them. */
export async function webhooksFor(db: Db, grant: Grant | undefined): Promise<Pick<OpenApi, 'webhooks'>> {
  if (!grant?.scopes.includes('read') || grant.tenant !== null) return {}
  return { webhooks: eventWebhooks(await listAllTypes(db, grant.streamPrefix ?? '')) }
}

/** What the webhooks of a server send, for the section `webhooks` of its OpenAPI document. */
function eventWebhooks(types: readonly StreamEventType[]): Record<string, object> {
  return Object.fromEntries(types.map((type) => [`${type.stream}/${type.type}`, { post: describe(type) }]))
}

/** Source: Standard Webhooks 1.0.0, "Webhook Headers". */
const headers = ['webhook-id', 'webhook-timestamp', 'webhook-signature'].map((name) => ({
  name,
  in: 'header',
  required: true,
  schema: text,
}))

function describe({ stream, type, description, deprecated, schema, example }: StreamEventType): object {
  const place = `/webhooks/${encodeURIComponent(escapePointer(`${stream}/${type}`))}/post/requestBody/content/application~1json/schema/properties/data`
  const body = {
    type: 'object',
    properties: {
      type: { const: type },
      timestamp: time,
      tenant: text,
      data: within(withoutNullable(schema ?? {}), `#${place}`),
    },
    required: ['type', 'timestamp', 'data'],
  }
  const media = {
    schema: body,
    ...(example !== null && { example: { type, timestamp: '2026-01-15T12:00:00.000Z', data: example } }),
  }
  return {
    summary: type,
    ...(description !== '' && { description }),
    ...(deprecated && { deprecated }),
    tags: [stream],
    parameters: headers,
    requestBody: { required: true, content: { 'application/json': media } },
    responses: { '2XX': { description: 'The event is delivered' } },
    // the signature is in the headers above
    security: [],
  }
}

/** Changes the references in a schema, so that they still work when the schema is part of the document. */
function within(schema: object, place: string): unknown {
  return mapSchema(schema, (one) =>
    typeof one.$ref === 'string' ? { ...one, $ref: one.$ref.replace(/^#(?=\/|$)/, () => place) } : one,
  )
}
