import type { WebhookInput } from '../../api/webhook.ts'
import { isMillraceError } from '../../errors/millrace-error.ts'
import { canonicalJson } from '../../json/canonical-json.ts'
import type { Call } from '../server-command.ts'
import { digest, originOf, type ForeignEndpoint } from './endpoints.ts'
import { withFileName } from './field-names.ts'
import { createTwins, type Twin, type Twins } from './twins.ts'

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
  /** What is wrong with it in view of other webhooks, although it is imported. */
  warning?: string
}

/** Returns a function that creates the webhook of an endpoint, unless an earlier line or import has done so. */
export async function createImporter(
  call: Call<ImportFlags>,
  stream: string,
): Promise<(endpoint: ForeignEndpoint) => Promise<Result>> {
  const { known, twins } = await importedInto(call, stream)
  const settingsInFile = new Map<string, string>()
  async function importOne(endpoint: ForeignEndpoint): Promise<Result> {
    const { origin, tenant, input } = endpoint
    const place = placeOf(tenant, origin)
    const [before, settings] = [settingsInFile.get(place), digest(canonicalJson(input))]
    if (before === settings) return { result: 'exists', id: known.get(place) }
    if (before !== undefined) return { result: 'failed', problem: endpoint.problem ?? conflict }
    const webhook = { origin, tenant, url: input?.url ?? '' }
    const twin = twins.find(webhook)
    // a file that lists it for both tenants may mean it
    const isCorrection =
      twin !== undefined && endpoint.hasUniqueId && !settingsInFile.has(placeOf(twin.tenant, origin))
    const outcome =
      earlier(known, endpoint, call.flags.allowNoTenant ?? false) ??
      (isCorrection ? refusalFor(twin) : await create(call, stream, endpoint))
    if (outcome.result === 'failed') return outcome
    if (outcome.id !== undefined) known.set(place, outcome.id)
    settingsInFile.set(place, settings)
    twins.add({ ...webhook, id: outcome.id })
    return twin === undefined ? outcome : { ...outcome, warning: warningOf(twin) }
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

function refusalFor(twin: Twin): Result {
  const problem = `it was imported for ${whose(twin)}, so its URL would get the events of both: run \`millrace webhooks delete ${twin.id}\` and import it again, or give it its own "id" if it serves both`
  return { result: 'failed', problem }
}

function warningOf(twin: Twin): string {
  const advice =
    twin.id === undefined ? '' : `: if that is wrong, run \`millrace webhooks delete ${twin.id}\``
  return `it is also imported for ${whose(twin)}, so its URL gets the events of both${advice}`
}

function whose({ tenant }: Twin): string {
  return tenant === null ? 'all tenants' : `the tenant "${tenant}"`
}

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
): Promise<{ known: Map<string, string>; twins: Twins }> {
  const [known, twins] = [new Map<string, string>(), createTwins()]
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await client.webhooks.list({ stream, cursor, limit: 100, ...options })
    for (const { id, tenant, url, metadata } of page.webhooks) {
      const stored = metadata.importedFrom
      if (stored === undefined) continue
      // what earlier releases stored for an endpoint without an id
      const service = /^(svix|outpost):(?:undefined|null)?$/.exec(stored)?.[1]
      const origin = service === undefined ? stored : originOf(service, null, url)
      known.set(placeOf(tenant, origin), id)
      twins.add({ origin, url, tenant, id })
    }
    cursor = page.next
  }
  return { known, twins }
}

/** If one is refused, the others are still created. */
async function create(
  { client, options, flags }: Call<ImportFlags>,
  stream: string,
  { input, problem, names }: ForeignEndpoint,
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
    return { result: 'failed', problem: withFileName(error, names).message }
  }
}

/** Checks what the server would refuse, whatever its settings are. */
async function assertWebhook(input: WebhookInput): Promise<void> {
  const { parseWebhookInput } = await import('../../webhooks/registry/webhook-input.ts')
  const { signingSecret } = await import('../../webhooks/registry/signing-secret.ts')
  await signingSecret(parseWebhookInput(input, { allowInsecure: true }))
}
