// What the fields of Svix and Outpost mean here.
import type { Schema } from '../../base/api/json-schema.ts'
import { parseBody } from '../../base/api/parse-body.ts'
import { webhookSettings, type WebhookInput } from '../../base/api/webhook.ts'
import { invalidInput, isMillraceError } from '../../base/errors/millrace-error.ts'
import { canonicalJson } from '../../base/json/canonical-json.ts'
import { isObject } from '../../base/json/is-object.ts'
import { toList } from '../files/conversions.ts'
import { withFileName, type FieldNames } from './field-names.ts'
import { tenantFields } from './tenant.ts'
import { mayNarrow, plain } from './unknown-columns.ts'

/** An endpoint in our terms. In the lists, `false` stands for what doesn't apply. */
export interface Translation {
  input: Omit<WebhookInput, 'stream'>
  problems: (string | false)[]
  warnings: (string | false)[]
  /** What the line calls the fields of `input`. */
  names: FieldNames
}

/** Our own settings, which a person can add to a line. */
type Added = Partial<Translation['input']>

/** An endpoint as Svix's API lists it, with its application, secret and headers beside it. */
interface SvixEndpoint {
  /** Missing if the line is something else, such as a whole page of Svix's list. */
  url?: string
  secret?: string
  headers?: Record<string, string>
  /** The names of headers whose values Svix hides. */
  sensitive?: string[]
  description?: string
  metadata?: Record<string, string>
  disabled?: boolean
  throttleRate?: number
  rateLimit?: number
  filterTypes?: string[]
  eventTypes?: string[]
  channels?: string[]
  channelsQuery?: string
  expiry?: string
  transformation?: unknown
  oauth?: unknown
  mtls?: unknown
  ca?: unknown
  /** For a receiver that Svix doesn't list among the endpoints: its type. */
  destination?: string
  appRateLimit?: unknown
  /** The settings that the export wasn't allowed to read. */
  unchecked?: string[]
}

/** A destination as Outpost's API lists it, with its tenant. */
interface OutpostDestination {
  type?: string
  topics?: '*' | string[]
  filter?: object
  disabled_at?: string
  config?: object
  delivery_metadata?: Record<string, string>
  credentials?: object
  metadata?: Record<string, string>
}

const text: Schema = { type: 'string' }
const texts: Schema = { type: 'array', items: text }
const object: Schema = { type: 'object', additionalProperties: true }
const id: Schema = { oneOf: [text, { type: 'number' }] }

/** A field with an empty schema is checked with the webhook, or doesn't affect deliveries. */
const svixFields: Record<string, Schema> = {
  ...{ id, url: text, app: text, tenant: text, secret: text, headers: object, sensitive: texts },
  ...{ metadata: object, filterTypes: texts, eventTypes: texts, channels: texts, unchecked: texts },
  ...{ description: {}, throttleRate: {}, rateLimit: {}, transformation: {}, oauth: {}, mtls: {} },
  ...{ appRateLimit: {}, uid: {}, version: {}, createdAt: {}, updatedAt: {} },
  channelsQuery: text,
  expiry: text,
  destination: text,
  ca: {},
  disabled: { type: 'boolean' },
}

const outpostFields: Record<string, Schema> = {
  ...{ id, type: text, tenant_id: text, tenant: text, filter: object, disabled_at: text },
  ...{ config: object, credentials: object, delivery_metadata: object, metadata: object },
  ...{ created_at: {}, updated_at: {}, target: {}, target_url: {} },
  topics: { oneOf: [{ type: 'string', enum: ['*'] }, texts] },
}

/** The settings that mean the same in a line as in the API, unless its service has a field of that name. */
const addable = Object.keys(webhookSettings)
  .filter((name) => !['url', 'types', 'headers'].includes(name))
  .concat('ordering', 'auth', 'secretHeaders')
const addedFields: Record<string, Schema> = {
  ...Object.fromEntries(addable.map((name) => [name, {}])),
  paused: { type: 'boolean' },
  secretHeaders: object,
}

/** Like {@link readFields} for a whole line, and also returns the settings that were added to it. */
function readLine<Fields>(
  entry: object,
  properties: Record<string, Schema>,
): [Fields, Added, string[], FieldNames] {
  const [fields, others, names] = readFields<object>(entry, { ...addedFields, ...properties })
  const added: Added = Object.fromEntries(Object.entries(fields).filter(([name]) => !(name in properties)))
  // the only null that isn't the default
  if (Object.entries(entry).some(([name, value]) => value === null && plain(name) === 'disableafterms'))
    added.disableAfterMs ??= null
  return [fields as Fields, added, others, names]
}

/** Why a line with these unknown fields fails; false: they can be ignored. */
function narrowedBy(others: readonly string[], entry: object, instead: string): string | false {
  const name = others.find((one) => mayNarrow(one, Reflect.get(entry, one)))
  return name !== undefined && `"${name}" is unknown, but may limit what it gets: replace it with ${instead}`
}

function ignored(others: readonly string[]): string | false {
  return others.length > 0 && `unknown fields are ignored: ${others.join(', ')}`
}

/**
 * The known field that a name stands for: SDKs write `filterTypes` as `filter_types` or `FilterTypes`. What identifies
 * an endpoint has only one spelling, so that a repeated import finds what an earlier one has created.
 */
function fieldOf(name: string, properties: object, entry: object): string | undefined {
  if (Object.hasOwn(properties, name)) return name
  const field = Object.keys(properties).find((one) => plain(one) === plain(name))
  if (field === undefined || field === 'id' || tenantFields.includes(field)) return undefined
  if (['url', 'config'].includes(field) && !Reflect.get(entry, field))
    throw invalidInput(name, `must be spelled "${field}"`)
  return field
}

/**
 * Checks the known fields, and lists the others. Null counts as missing. Also returns what the file calls each.
 *
 * @param path where `entry` is in its line, such as `config.`
 */
function readFields<Fields>(
  entry: object,
  properties: Record<string, Schema>,
  path = '',
): [Fields, string[], FieldNames] {
  const given = Object.entries(entry).filter(([, value]) => value !== null)
  const known: Record<string, unknown> = {}
  const names: FieldNames = {}
  const others: string[] = []
  for (const [name, value] of given) {
    const field = fieldOf(name, properties, entry)
    if (field === undefined) others.push(name)
    else if (field in known && canonicalJson(known[field]) !== canonicalJson(value))
      throw invalidInput(field, 'is given in two spellings, with different values: remove one')
    else [known[field], names[field]] = [value, `${path}${name}`]
  }
  try {
    const fields = parseBody({ type: 'object', properties }, known) as Fields
    return [fields, others, names]
  } catch (error) {
    throw isMillraceError(error) ? withFileName(error, names) : error
  }
}

export const noSecret =
  'it has no secret, so the customer needs a new one: see `millrace webhooks rotate-secret`'

const fromSvix =
  "Svix's own lists have no secrets: export with `node node_modules/millrace/examples/migrate/svix-endpoints.mjs`"

const destinationProblems: Record<string, string> = {
  fifoEndpoint:
    "it is a FIFO endpoint, which gets batches: once the customer takes single events, create a webhook with ordering 'stream'",
  pollingEndpoint: 'it is a polling endpoint: give the customer an API key, with which they read the stream',
}

/** @throws INVALID_INPUT if a field has the wrong type */
export function readSvix(entry: object): Translation {
  const [endpoint, added, others, names] = readLine<SvixEndpoint>(entry, svixFields)
  const { url = '', secret, description, metadata, channels, sensitive = [], unchecked = [] } = endpoint
  const { channelsQuery, expiry, destination } = endpoint
  const { auth, filter, secretHeaders } = added
  const headers = { ...endpoint.headers, ...secretHeaders }
  const given = new Set(Object.keys(headers).map((name) => name.toLowerCase()))
  const hidden = sensitive.filter((name) => !given.has(name.toLowerCase()))
  return {
    input: {
      headerPrefix: 'svix',
      ...added,
      ...{ url, description, metadata, secret },
      ...splitHeaders(headers, [...sensitive, ...Object.keys(secretHeaders ?? {})]),
      types: endpoint.filterTypes ?? endpoint.eventTypes ?? null,
      rateLimit: lowestRate(endpoint),
      paused: added.paused || endpoint.disabled,
    },
    problems: [
      destination !== undefined &&
        (destinationProblems[destination] ?? `it is of type ${destination}, not a webhook`),
      url === '' &&
        destination === undefined &&
        `it is not an endpoint, because it has no url: the file needs one endpoint per line, or an array of them${toList(entry)}. ${fromSvix}`,
      otherKind(entry) || narrowedBy(others, entry, '"disabled": true, "eventTypes" or "filter"'),
      typesProblem(endpoint, names),
      Boolean(channels?.length || channelsQuery) &&
        filter === undefined &&
        'it has channels: add a "filter" to its line that matches only their events, such as {"data":{"project":["a","b"]}}',
      hidden.length > 0 && `Svix hides the value of ${hidden.join(', ')}: add it to the headers in the file`,
      isOn(endpoint.transformation) &&
        'it has a transformation, which may change or cancel requests: write that as a format, and import the endpoint with --table',
      isOn(endpoint.oauth) &&
        auth === undefined &&
        'it uses OAuth: add "auth" with the client credentials to its line',
      isOn(endpoint.mtls) && 'it uses mTLS, and Millrace would send no certificate',
      isOn(endpoint.ca) &&
        'it has a certificate authority of its own: trust that with NODE_EXTRA_CA_CERTS, and remove "ca" from its line',
      Boolean(expiry) &&
        `it gets no events after ${expiry}, but a webhook never expires: remove the line, or remove "expiry" and delete the webhook in time`,
    ],
    warnings: [
      secret === undefined && noSecret,
      isOn(endpoint.appRateLimit) &&
        "its application's rate limit now holds for each endpoint, not for their sum",
      channels?.length === 0 &&
        filter === undefined &&
        'channels is empty, so it gets the events of all channels',
      unchecked.length > 0 && `check in Svix whether it uses ${unchecked.join(', ')}`,
      ignored(others),
    ],
    names: {
      ...names,
      types: names.filterTypes ?? names.eventTypes,
      rateLimit: names.throttleRate ?? names.rateLimit ?? names.appRateLimit,
      secretHeaders: names.secretHeaders ?? names.headers,
    },
  }
}

/** What a line is, if not an endpoint of Svix. */
function otherKind(entry: object): string | false {
  if ('stream' in entry && 'ordering' in entry)
    return 'it is a webhook of Millrace: use `millrace webhooks create`'
  return (
    ['types', 'format', 'active'].some((name) => name in entry) &&
    'it has "types", "format" or "active", which Svix does not: if it is a row of your own table, pass --table'
  )
}

/** Svix has renamed the field, and an empty list matches nothing there. */
function typesProblem({ filterTypes, eventTypes }: SvixEndpoint, names: FieldNames): string | false {
  if (filterTypes && eventTypes && filterTypes.toSorted().join() !== eventTypes.toSorted().join())
    return `${names.filterTypes} and ${names.eventTypes} differ: remove the wrong one`
  return (
    (filterTypes ?? eventTypes)?.length === 0 &&
    `${names.filterTypes ?? names.eventTypes} is empty: write null for all types, or remove the line if it gets none`
  )
}

/** An invalid rate of the endpoint is left for the server to refuse. */
function lowestRate({ throttleRate, rateLimit, appRateLimit }: SvixEndpoint): number | null {
  const own = throttleRate ?? rateLimit ?? null
  if (own !== null && typeof own !== 'number') return own
  const limits = [rateLimit, appRateLimit].map(Number).filter((rate) => rate > 0)
  return limits.length === 0 ? own : Math.min(own ?? webhookSettings.rateLimit.maximum, ...limits)
}

/** What Svix hides stays hidden. Without such headers, the request also suits a server that has no `secretHeaders`. */
function splitHeaders(
  all: Record<string, string>,
  sensitive: readonly string[],
): Pick<WebhookInput, 'headers' | 'secretHeaders'> {
  if (sensitive.length === 0) return { headers: all }
  const names = new Set(sensitive.map((name) => name.toLowerCase()))
  const pick = (isSecret: boolean): Record<string, string> =>
    Object.fromEntries(Object.entries(all).filter(([name]) => names.has(name.toLowerCase()) === isSecret))
  return { headers: pick(false), secretHeaders: pick(true) }
}

/** Reads a flag, or the configuration itself. */
function isOn(setting: unknown): boolean {
  return isObject(setting)
    ? setting.enabled !== false && Object.values(setting).some(Boolean)
    : Boolean(setting)
}

/** @throws INVALID_INPUT if a field has the wrong type */
export function readOutpost(entry: object): Translation {
  const [destination, added, others, names] = readLine<OutpostDestination>(entry, outpostFields)
  const { type, topics, filter = {}, config = {}, credentials = {}, metadata } = destination
  if (type === undefined) throw invalidInput('type', 'is missing')
  if (topics === undefined) throw invalidInput('topics', 'is missing')
  const [{ url = '', custom_headers }] = readFields<{ url?: string; custom_headers?: unknown }>(
    config,
    { url: text, custom_headers: {} },
    'config.',
  )
  const [{ secret = '', previous_secret }] = readFields<{ secret?: string; previous_secret?: unknown }>(
    credentials,
    { secret: text, previous_secret: {} },
    'credentials.',
  )
  const isKept = secret.startsWith('whsec_')
  return {
    input: {
      ...added,
      url,
      types: topics.includes('*') ? null : (topics as string[]),
      headers: customHeaders(custom_headers),
      metadata,
      secret: isKept ? secret : null,
      paused: added.paused || destination.disabled_at !== undefined,
    },
    problems: [
      type !== 'webhook' && `it is of type ${type}, not a webhook`,
      topics.length === 0 && `${names.topics} must not be empty: list some, or "*" for all`,
      !topics.includes('*') &&
        [...topics].some((topic) => topic.slice(0, -1).includes('*')) &&
        `${names.topics} has an entry with "*" before its end: list the types that it matches`,
      narrowedBy(others, entry, '"paused": true or "topics"'),
      Object.keys(filter).length > 0 &&
        'its filter has a different syntax: replace it with "paused": true, and run `millrace webhooks update --filter` before you resume it',
      Object.keys(destination.delivery_metadata ?? {}).length > 0 &&
        'Outpost sends its delivery_metadata as headers: move them to config.custom_headers, under the names that the customer gets',
    ],
    warnings: [
      secret === '' && noSecret,
      secret !== '' &&
        !isKept &&
        'its secret is not a Standard Webhooks key: the customer needs a new one, and has to verify another signature',
      // both of Outpost's modes use the prefix, but only the default one makes hexadecimal secrets
      /^whsec_[0-9a-f]+$/.test(secret) &&
        "its secret looks like one of Outpost's default mode: it is kept, but the customer has to verify another signature",
      Boolean(previous_secret) && 'its previous secret is not imported',
      ignored(others),
    ],
    names: {
      ...names,
      ...{ types: names.topics, url: 'config.url' },
      ...{ headers: 'config.custom_headers', secret: 'credentials.secret' },
    },
  }
}

/** Outpost lists them as JSON in a string. */
function customHeaders(given: unknown): Record<string, string> | null {
  try {
    const headers: unknown = typeof given === 'string' ? JSON.parse(given || 'null') : (given ?? null)
    if (headers === null || isObject(headers)) return headers as Record<string, string> | null
  } catch {
    // the parser's message would quote the values
  }
  throw invalidInput('config.custom_headers', 'must be a JSON object')
}
