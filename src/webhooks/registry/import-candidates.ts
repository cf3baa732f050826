// The checks of an import that need no database.
import { boolean, object, orNull, text } from '../../base/api/json-schema.ts'
import { parseBody } from '../../base/api/parse-body.ts'
import type { ImportedEndpoint } from '../../base/api/webhook-import.ts'
import type { WebhookInput } from '../../base/api/webhook.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { isObject } from '../../base/json/is-object.ts'
import { assertTenant, assertText, assertTextMap } from '../../base/names/labels.ts'
import type { NewWebhook } from './new-webhook.ts'

/** What an earlier import of an endpoint is found by. */
export interface Identity {
  id: string
  tenant: string | null
  shared: boolean
}

/** An endpoint after its check. An invalid one may still have an identity. */
export type Candidate =
  | { identity: Identity; webhook: NewWebhook; error?: undefined }
  | { identity?: Identity | undefined; webhook?: undefined; error: MillraceError }

/** How an endpoint becomes a webhook. */
export interface Preparation {
  stream: string
  /** Applies the rules of the caller's key. */
  own(input: WebhookInput): WebhookInput
  prepare(input: WebhookInput): Promise<NewWebhook>
}

/** Checks each endpoint, by itself and against the earlier ones. */
export async function candidatesOf(endpoints: readonly unknown[], how: Preparation): Promise<Candidate[]> {
  const candidates = await Promise.all(Array.from(endpoints, (endpoint) => candidateOf(endpoint, how)))
  const taken = new Set<string>()
  return candidates.map((candidate) => {
    if (candidate.error) return candidate
    const { id, tenant, shared } = candidate.identity
    const { url, auth } = candidate.webhook.input
    const [own, forAll, twin] = [
      `${id}\0${tenant ?? ''}`,
      `${id}\0`,
      `${id}\0\0${auth?.type === 'url' ? auth.url : url}`,
    ]
    if (taken.has(own)) return repeated('and tenant')
    if (taken.has(forAll)) return repeated('and no tenant, so it receives the events of all')
    if (taken.has(twin) && !shared)
      return repeated('and URL, but another tenant: set "shared" if it serves both')
    taken.add(own).add(twin)
    return candidate
  })
}

function repeated(what: string): Candidate {
  const details = { field: 'id' }
  return { error: new MillraceError('CONFLICT', `an earlier endpoint has the same id ${what}`, { details }) }
}

const ownFields = object({ id: text, 'shared?': orNull(boolean) })

async function candidateOf(endpoint: unknown, { stream, own, prepare }: Preparation): Promise<Candidate> {
  let identity: Identity | undefined
  try {
    if (!isObject(endpoint)) throw invalidInput('endpoint', 'must be a JSON object')
    const { id, shared, ...fields } = endpoint as unknown as ImportedEndpoint
    parseBody(ownFields, { id, shared })
    if (id === '') throw invalidInput('id', 'must not be empty')
    assertText(id, 'id')
    if ('stream' in fields) throw invalidInput('stream', 'is not a field of an endpoint: the call names it')
    const input = own(Object.assign(fields, { stream }))
    identity = { id, tenant: tenantOf(input), shared: shared === true }
    if ((input.metadata ?? null) !== null) assertTextMap(input.metadata, 'metadata', {})
    input.metadata = Object.assign({}, input.metadata, { importedFrom: id })
    return { identity, webhook: await prepare(input) }
  } catch (error) {
    if (!isMillraceError(error) || error.status >= 500) throw error
    return { identity, error }
  }
}

function tenantOf(input: WebhookInput): string | null {
  const { tenant, allTenants } = input
  if ((tenant ?? null) === null && allTenants !== true) {
    throw invalidInput(
      'tenant',
      "is required: pass the customer's id, or instead `allTenants: true` for the events of all tenants",
    )
  }
  assertTenantOrAll(input)
  if (tenant !== undefined) assertTenant(tenant)
  return tenant ?? null
}
