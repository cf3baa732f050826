import { hash } from 'node:crypto'
import type { WebhookInput } from '../../base/api/webhook.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { parseUrl, pastedUrl } from '../../base/errors/parse-url.ts'
import { isObject } from '../../base/json/is-object.ts'
import { splitUserinfo } from '../../webhooks/sending/basic-auth.ts'
import type { FieldNames } from './field-names.ts'
import { readOutpost, readSvix } from './services.ts'
import { likenessToRow, maybeRow, orRow, surelyRow } from './table-or-service.ts'
import { tenantFieldOf, tenantProblem, tenantWarnings } from './tenant.ts'

/** An endpoint of another service or of the company's own table, as a webhook. */
export interface ForeignEndpoint {
  /** Its id in the other service: `svix:ep_…`, `outpost:des_…`. A table's id has no prefix. */
  origin: string
  /** Whether the service gives this id to no other tenant's endpoint. Outpost's are only unique within a tenant. */
  hasUniqueId: boolean
  /** It is a row of a table. */
  isOwn: boolean
  /** For printing: it has no credentials. A table's URLs aren't printed, because those of chat services are secrets. */
  url?: string
  tenant: string | null
  /** Null: see `problem`. */
  input: Omit<WebhookInput, 'stream'> | null
  /** The part that has no equivalent here, so that the webhook has to be created by hand. Null: none. */
  problem: string | null
  /** What the customer could notice, although it is imported. */
  warnings: string[]
  /** What its line calls the fields of `input`. */
  names: FieldNames
}

const switchedOff = 'it is switched off, so leave its webhook paused when you resume the others'

/**
 * Reads an endpoint of either service. If it can't be translated, `problem` says why. Both services send the data of an event
 * without anything around it, so the webhooks have the format `raw`.
 *
 * @param allowNoTenant accept an endpoint without a tenant, although it receives the events of all
 */
export function readEndpoint(value: unknown, allowNoTenant: boolean): ForeignEndpoint {
  const entry = isObject(value) ? value : {}
  const isOutpost = 'topics' in entry || ('config' in entry && !('url' in entry))
  const url = textOf(isOutpost && isObject(entry.config) ? entry.config.url : entry.url) ?? ''
  const tenantField = tenantFieldOf(entry, isOutpost)
  const [id, tenant] = [textOf(entry.id), textOf(entry[tenantField])]
  const origin = originOf(isOutpost ? 'outpost' : 'svix', id, url)
  const hasUniqueId = !isOutpost && Boolean(id)
  const failed = {
    origin,
    hasUniqueId,
    isOwn: false,
    url: shownUrl(url),
    tenant,
    input: null,
    warnings: [],
    names: {},
  }
  const likeness = likenessToRow(entry)
  // an earlier release may have imported it, and then it only gets the warning
  if (likeness === 'surely') return { ...failed, problem: surelyRow, warnings: [maybeRow] }
  const mayBeRow = likeness === 'maybe' || (url === '' && !isOutpost && !('destination' in entry))
  const failWith = (problem: string): ForeignEndpoint => ({
    ...failed,
    problem: mayBeRow ? `${problem}. ${orRow}` : problem,
  })
  try {
    const { input, problems, warnings, names } = isOutpost ? readOutpost(entry) : readSvix(entry)
    const problem = problems.filter(Boolean).join('; ') || tenantProblem(entry, tenant, allowNoTenant)
    if (problem) return failWith(problem)
    return {
      ...failed,
      input: { ...input, format: 'raw' },
      problem: null,
      warnings: [
        ...tenantWarnings(entry, tenant, input.metadata),
        ...warnings,
        input.paused === true && switchedOff,
        likeness === 'maybe' && maybeRow,
      ].filter((one) => one !== false),
      names: { ...names, tenant: tenantField },
    }
  } catch (error) {
    if (!isMillraceError(error)) throw error
    return failWith(error.message)
  }
}

/** The origin is stored with the webhook, so that a repeated import finds it. Without an id, the URL identifies it. */
function originOf(service: string, id: string | null, url: string): string {
  return id ? `${service}:${id}` : `${service}:url:${digest(plainUrl(url))}`
}

/** One spelling of a URL, without credentials. */
export function plainUrl(url: string): string {
  const plain = splitUserinfo(pastedUrl(url)).url
  return parseUrl(plain)?.href ?? plain
}

export const digestLength = 16

/** Stands for a text of any length in {@link digestLength} characters. */
export function digest(text: string): string {
  return hash('sha256', text, 'base64url').slice(0, digestLength)
}

function textOf(value: unknown): string | null {
  return typeof value === 'string' || typeof value === 'number' ? String(value) : null
}

/** A URL without what could be credentials, even if it is invalid or its password has an unescaped `/`. */
function shownUrl(text: string): string {
  const scheme = /^https?:\/\//i.exec(text)?.[0] ?? ''
  const at = text.lastIndexOf('@')
  const before = text.slice(scheme.length, at)
  const isPath = /^[^@/]*\//.test(before) && !before.includes(':')
  return at < 0 || isPath ? text : `${scheme}***${text.slice(at)}`
}
