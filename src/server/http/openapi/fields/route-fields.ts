// What the fields of each route mean, for the manual and the OpenAPI document. It is apart from the routes' declarations,
// because those are in every Worker's bundle. The tables are functions, so that a Worker doesn't build them when it starts.
import type { Helps, RouteHelps } from './help.ts'
import { jobFields } from './job-fields.ts'
import { queueFields } from './queue-fields.ts'
import { serverFields } from './server-fields.ts'
import { streamFields } from './stream-fields.ts'
import { webhookFields } from './webhook-fields.ts'

/** A field that isn't listed has the description of its schema, which the command line shows too. */
export function routeFields(): RouteHelps {
  return { ...streamFields(), ...webhookFields(), ...jobFields(), ...queueFields(), ...serverFields() }
}

/** The query parameters that mean the same wherever such a route takes them. */
export function commonParameters(route: string): Helps {
  return {
    '?cursor': 'the `next` of the previous page',
    '?user':
      'who asks for the change: up to 128 characters. [The history](../webhooks/settings-page.md#name-the-user) shows it, also to the customer. Only an API key without a tenant can set it',
    ...(route.includes('/:run') && { '?tenant': 'return 404 unless the run belongs to this tenant' }),
  }
}
