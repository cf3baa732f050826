import type { ErrorCode } from '../errors/codes.ts'
import type { JsonSafe } from '../errors/millrace-error.ts'
import {
  anyJson,
  anyObject,
  body,
  boolean,
  list,
  object,
  oneOf,
  orNull,
  text,
  type Schema,
} from './json-schema.ts'
import type { WebhookInput } from './webhook.ts'

/** How many endpoints one call takes. */
export const maxImported = 1000

/** An endpoint of your earlier sender. It has the fields of a new webhook, except the stream. */
export interface ImportedEndpoint extends Omit<WebhookInput, 'stream'> {
  /** Your own id for the endpoint. It is stored as `metadata.importedFrom`, so that a repeated import finds the webhook. */
  id: string
  /** The customer whose events it gets. Each endpoint needs this or `allTenants: true`, also on a stream without tenants. */
  tenant?: string
  /** Accept that another tenant has an endpoint with this id and URL, which is usually a mistake. Default: `false`. */
  shared?: boolean | null
}

/** The fields that a repeated import compares. */
export type ComparedField = 'url' | 'types' | 'filter' | 'format' | 'secret'

/** What became of an endpoint. */
export interface ImportResult {
  /** `new`: a dry run would have created it. */
  result: 'created' | 'exists' | 'new' | 'failed'
  /** The id of its webhook. A failed endpoint has one if an earlier import created it. */
  id?: string
  /** The new secret of an endpoint that had none. It is returned only once. */
  secret?: string
  /** With `exists`: where the webhook differs from the endpoint. An import never changes a webhook. */
  differs?: ComparedField[]
  /**
   * Another webhook with the same endpoint id and URL, so that the URL gets the events of both. It is another tenant's,
   * unless an earlier release imported the endpoint twice.
   */
  sharedWith?: { id: string; tenant: string }
  /** With `failed`: what `create` would have thrown. A CONFLICT with another webhook has it in `details.webhook`. */
  error?: { code: ErrorCode; message: string; details: { [key: string]: JsonSafe } }
}

/** Options of an import. */
export interface ImportOptions {
  /** Check everything, and create nothing. Default: false. */
  dryRun?: boolean | undefined
}

/** The request body of an import. An invalid endpoint only fails by itself. */
export const importBody: Schema<{ stream: string; endpoints: unknown[]; dryRun?: boolean | null }> = body({
  stream: text,
  endpoints: { ...list(anyJson), maxItems: maxImported },
  'dryRun?': orNull(boolean),
})

/** {@link ImportResult}, as data. */
export const importResult: Schema = object({
  result: oneOf('created', 'exists', 'new', 'failed'),
  'id?': text,
  'secret?': text,
  'differs?': list(oneOf('url', 'types', 'filter', 'format', 'secret')),
  'sharedWith?': object({ id: text, tenant: text }),
  'error?': object({ code: text, message: text, details: anyObject }),
})
