import type { WebhookInput } from '../../api/webhook.ts'
import { isMillraceError } from '../../errors/millrace-error.ts'
import { canonicalJson } from '../../json/canonical-json.ts'
import type { Call } from '../server-command.ts'
import { digest, originOf, type ForeignEndpoint } from './endpoints.ts'

/** The options of `millrace import`. */
export interface ImportFlags {
  dryRun?: boolean
  paused?: boolean
  allowNoTenant?: boolean
}

/** What happened to an endpoint. */
export interface Result {
  result: 'created' | 'new' | 'exists' | 'failed'
  /** The webhook's id. */
  id?: string
  problem?: string
}

/** Returns a function that creates the webhook of an endpoint, unless an earlier line or import has done so. */
export async function createImporter(
  call: Call<ImportFlags>,
  stream: string,
): Promise<(endpoint: ForeignEndpoint) => Promise<Result>> {
  const known = await importedInto(call, stream)
  const settingsInFile = new Map<string, string>()
  async function importOne(endpoint: ForeignEndpoint): Promise<Result> {
    const place = placeOf(endpoint.tenant, endpoint.origin)
    const [before, settings] = [settingsInFile.get(place), digest(canonicalJson(endpoint.input))]
    if (before === settings) return { result: 'exists', id: known.get(place) }
    if (before !== undefined) return { result: 'failed', problem: endpoint.problem ?? conflict }
    const outcome =
      earlier(known, endpoint, call.flags.allowNoTenant ?? false) ?? (await create(call, stream, endpoint))
    if (outcome.id !== undefined) known.set(place, outcome.id)
    if (outcome.result !== 'failed') settingsInFile.set(place, settings)
    return outcome
  }
  // lines with the same origin take turns, so that each sees what became of the one before
  const latest = new Map<string, Promise<Result>>()
  return (endpoint) => {
    const { origin } = endpoint
    const turn = Promise.resolve(latest.get(origin)).then(() => importOne(endpoint))
    latest.set(origin, turn)
    return turn.finally(() => latest.get(origin) === turn && latest.delete(origin))
  }
}

const conflict =
  'an earlier line has the same id (or no id and the same URL), but other settings: give each its own "id"'

/** What earlier imports made of an endpoint; undefined: nothing. */
function earlier(
  known: Map<string, string>,
  { origin, tenant }: ForeignEndpoint,
  allowNoTenant: boolean,
): Result | undefined {
  const forAll = known.get(placeOf(null, origin))
  if (forAll !== undefined && (tenant !== null || !allowNoTenant)) {
    const problem = `it was imported without a tenant, and receives the events of all: run \`millrace webhooks delete ${forAll}\`, then import it with its tenant`
    return { result: 'failed', problem }
  }
  const id = known.get(placeOf(tenant, origin))
  return id === undefined ? undefined : { result: 'exists', id }
}

/** Customers can change the metadata of their webhooks, so an origin only counts within its tenant. */
function placeOf(tenant: string | null, origin: string): string {
  return digest(JSON.stringify([tenant, origin]))
}

/** The webhooks of earlier imports, by the endpoint that each comes from. */
async function importedInto(
  { client, options }: Call<ImportFlags>,
  stream: string,
): Promise<Map<string, string>> {
  const known = new Map<string, string>()
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await client.webhooks.list({ stream, cursor, limit: 100, ...options })
    for (const { id, tenant, url, metadata } of page.webhooks) {
      const origin = metadata.importedFrom
      if (origin === undefined) continue
      // what earlier releases stored for an endpoint without an id
      const service = /^(svix|outpost):(?:undefined|null)?$/.exec(origin)?.[1]
      known.set(placeOf(tenant, service === undefined ? origin : originOf(service, null, url)), id)
    }
    cursor = page.next
  }
  return known
}

/** If one is refused, the others are still created. */
async function create(
  { client, options, flags }: Call<ImportFlags>,
  stream: string,
  { input, problem }: ForeignEndpoint,
): Promise<Result> {
  if (input === null) return { result: 'failed', problem: problem ?? '' }
  const paused = flags.paused || input.paused
  try {
    if (flags.dryRun) {
      await assertWebhook({ ...input, stream })
      return { result: 'new' }
    }
    const { id } = await client.webhooks.create({ ...input, stream, paused }, options)
    return { result: 'created', id }
  } catch (error) {
    if (options.signal.aborted || !isMillraceError(error) || error.status >= 500 || error.status === 401)
      throw error
    return { result: 'failed', problem: error.message }
  }
}

/** Checks what the server would refuse, whatever its settings are. */
async function assertWebhook(input: WebhookInput): Promise<void> {
  const { parseWebhookInput } = await import('../../webhooks/registry/webhook-input.ts')
  const { signingSecret } = await import('../../webhooks/registry/signing-secret.ts')
  await signingSecret(parseWebhookInput(input, { allowInsecure: true }))
}
