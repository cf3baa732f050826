import type { ImportResult } from '../../base/api/webhook-import.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { canonicalJson } from '../../base/json/canonical-json.ts'
import { isObject } from '../../base/json/is-object.ts'
import type { Call } from '../server-command.ts'
import { createBatcher } from './batches.ts'
import { digest, plainUrl, type ForeignEndpoint } from './endpoints.ts'
import { withFileName } from './field-names.ts'
import { createOffHeapMap } from './off-heap-map.ts'
import { createOverlaps } from './overlaps.ts'
import { createTwins, type Twin } from './twins.ts'

/** The options of `millrace import`. */
export interface ImportFlags {
  dryRun?: boolean
  paused?: boolean
  allowNoTenant?: boolean
  table?: boolean
  format?: string
  ignore?: string[]
}

/** What happened to an endpoint. */
export interface Result {
  result: ImportResult['result']
  /** The webhook's id. */
  id?: string | undefined
  problem?: string
  /** What is wrong with it in view of the stored webhooks, although it is imported. */
  warnings?: string[]
}

/** Digests that tell which lines concern each other. */
interface Keys {
  place: string
  twin: string
}

/**
 * Returns a function that creates the webhook of an endpoint, unless an earlier line or import has done so. The server knows
 * the earlier imports. The earlier lines are remembered here, because a dry run doesn't store them.
 */
export function createImporter(
  call: Call<ImportFlags>,
  stream: string,
): (endpoint: ForeignEndpoint) => Promise<Result> {
  const { allowNoTenant = false } = call.flags
  const send = createBatcher(call, stream)
  const twins = createTwins()
  const settingsInFile = createOffHeapMap<string>()
  const overlaps = createOverlaps()

  async function importOne(endpoint: ForeignEndpoint, { place, twin: twinKey }: Keys): Promise<Result> {
    const { origin, tenant, input } = endpoint
    const before = settingsInFile.get(place)
    if (input === null) return before === undefined ? findRefused(endpoint) : failed(endpoint.problem!)
    const settings = digest(endpoint.isOwn ? JSON.stringify(input) : canonicalJson(input))
    if (before !== undefined && before !== settings) return failed(conflict)
    const rounded = endpoint.isOwn ? roundedId(origin) : undefined
    // without a URL, it is only looked up
    const misread = rounded && (await send({ id: `svix:${rounded}`, ...recipientOf(tenant), url: '' })).id
    if (misread) return failed(importedRounded(misread))
    const twin = twins.find(twinKey, tenant)
    // a file that lists it for both tenants may mean it
    const shared = !endpoint.hasUniqueId || twin !== undefined || undefined
    const held = call.flags.paused ? heldBack(input) : undefined
    const { tenant: _, ...fields } = input
    const answer = await send(Object.assign({ id: origin, shared }, fields, recipientOf(tenant), held))
    const outcome = resultOf(endpoint, answer, twin)
    if (outcome.result === 'failed') return outcome
    if (allowNoTenant && tenant !== null && settingsInFile.get(placeOf(null, origin)) !== undefined)
      return failed(forAllInFile)
    if (before !== undefined) return { result: 'exists', id: outcome.id }
    settingsInFile.set(place, settings)
    twins.add(twinKey, { tenant, id: outcome.id })
    if (endpoint.isOwn && overlaps(tenant, input)) outcome.warnings?.push(overlap)
    return outcome
  }

  /** A service's endpoint that can't be imported may have been, or was created by hand. Without a URL, it is only looked up. */
  async function findRefused({ origin, tenant, url, problem, warnings }: ForeignEndpoint): Promise<Result> {
    if (!url) return failed(problem!)
    const { id, error } = await send({ id: origin, ...recipientOf(tenant), url: '' })
    const forAll = tenant === null && !allowNoTenant ? id : error?.details.webhook
    if (typeof forAll === 'string') return failed(importedForAll(forAll))
    if (id === undefined) return failed(problem!)
    return {
      result: 'exists',
      id,
      warnings:
        warnings.length > 0
          ? []
          : [`check its webhook, because a new import of this line would fail: ${problem}`],
    }
  }

  // lines that concern each other take turns, so that each sees what became of the one before
  const latest = new Map<string, Promise<Result>>()
  return async (endpoint) => {
    const { origin, tenant, input } = endpoint
    const keys = { place: placeOf(tenant, origin), twin: digest(`${origin}\n${plainUrl(input?.url ?? '')}`) }
    const turns = allowNoTenant ? [origin] : [keys.place, keys.twin]
    const earlier = turns.map((key) => latest.get(key)).filter((one) => one !== undefined)
    const turn =
      earlier.length === 0
        ? importOne(endpoint, keys)
        : Promise.all(earlier).then(() => importOne(endpoint, keys))
    for (const key of turns) latest.set(key, turn)
    try {
      return await turn
    } finally {
      for (const key of turns) if (latest.get(key) === turn) latest.delete(key)
    }
  }
}

/** Without `--allow-no-tenant`, a line without a tenant has already failed, and is only looked up. */
function recipientOf(tenant: string | null): { tenant: string } | { allTenants: true } {
  return tenant === null ? { allTenants: true } : { tenant }
}

/** With `--paused`, only `importedState` tells which webhooks to resume. Invalid metadata is left for the server to refuse. */
function heldBack({ paused, metadata }: NonNullable<ForeignEndpoint['input']>): object {
  const importedState = paused ? 'off' : 'on'
  return { paused: true, metadata: isObject(metadata ?? {}) ? { ...metadata, importedState } : metadata }
}

/** Customers can change the metadata of their webhooks, so an origin only counts within its tenant. */
function placeOf(tenant: string | null, origin: string): string {
  return digest(JSON.stringify([tenant, origin]))
}

/** What JSON.parse makes of an id that is a long number; undefined: it stays as it is. */
function roundedId(id: string): string | undefined {
  return /^\d{16,}$/.test(id) && `${Number(id)}` !== id ? `${Number(id)}` : undefined
}

function importedRounded(id: string): string {
  return `it seems to have been imported without --table, which rounded its id: run \`millrace webhooks delete ${id}\`, and import it again`
}

const overlap =
  'another line has the same tenant and URL, and some of its types, so the URL gets those events twice'
const conflict =
  'an earlier line has the same id (or no id and the same URL), but other settings: give each its own "id"'
const forAllInFile = 'an earlier line has the same id and no tenant, so it receives the events of all'

function failed(problem: string): Result {
  return { result: 'failed', problem }
}

/** @param inFile an earlier line's webhook with the same origin and URL */
function resultOf(endpoint: ForeignEndpoint, answer: ImportResult, inFile: Twin | undefined): Result {
  const { result, id, error, sharedWith: twin = inFile } = answer
  // of a service's line that was imported before, only its choice of events is compared
  const differs = (answer.differs ?? []).filter(
    (field) => endpoint.isOwn || field === 'types' || field === 'filter',
  )
  if (error !== undefined && (endpoint.isOwn || id === undefined || error.details.webhook))
    return failed(problemOf(endpoint, error))
  const warnings = [
    twin !== undefined && twinWarning(twin, endpoint.tenant),
    differs.length > 0 &&
      `its webhook differs in ${differs.join(', ')}, and is not changed${differs.includes('format') ? ': to change its format, delete it and import it again' : ''}`,
  ].filter((one) => one !== false)
  return { result: error === undefined ? result : 'exists', id, warnings }
}

function problemOf(
  { names }: ForeignEndpoint,
  { code, message, details }: Required<ImportResult>['error'],
): string {
  const { webhook, tenant } = details
  if (typeof webhook !== 'string')
    return withFileName(new MillraceError(code, message, { details }), names).message
  if (typeof tenant !== 'string') return importedForAll(webhook)
  return `it was imported for ${whose(tenant)}, so its URL would get the events of both: run \`millrace webhooks delete ${webhook}\` and import it again, or give it its own "id" if it serves both`
}

function importedForAll(id: string): string {
  return `it was imported without a tenant, and receives the events of all: run \`millrace webhooks delete ${id}\`, then import it with its tenant`
}

function twinWarning({ id, tenant }: Twin, own: string | null): string {
  if (tenant === own)
    return `it was imported both with and without --table, so it gets its events twice: to keep this webhook, run \`millrace webhooks delete ${id}\``
  const advice = id === undefined ? '' : `: if that is wrong, run \`millrace webhooks delete ${id}\``
  return `it is also imported for ${whose(tenant)}, so its URL gets the events of both${advice}`
}

function whose(tenant: string | null): string {
  return tenant === null ? 'all tenants' : `the tenant "${tenant}"`
}
