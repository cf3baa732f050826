import { createHash } from 'node:crypto'
import type { WebhookInput } from '../../api/webhook.ts'
import { isMillraceError } from '../../errors/millrace-error.ts'
import { findMisspelledTenant } from '../../errors/misspelled-tenant.ts'
import { parseUrl } from '../../errors/parse-url.ts'
import { isObject } from '../../json/is-object.ts'
import { splitUserinfo } from '../../webhooks/sending/basic-auth.ts'
import { shownUrl } from './credentials.ts'
import { readOutpost, readSvix } from './services.ts'

/** An endpoint of another service, as a webhook. */
export interface ForeignEndpoint {
  /** Its id in the other service: `svix:ep_…`, `outpost:des_…`. */
  origin: string
  /** For printing: it has no credentials. */
  url: string
  tenant: string | null
  /** Null: see `problem`. */
  input: Omit<WebhookInput, 'stream'> | null
  /** The part that has no equivalent here, so that the webhook has to be created by hand. Null: none. */
  problem: string | null
  /** What the customer could notice, although it is imported. */
  warnings: string[]
}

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
  const tenant = textOf(isOutpost ? (entry.tenant ?? entry.tenant_id) : (entry.app ?? entry.tenant))
  const origin = originOf(isOutpost ? 'outpost' : 'svix', textOf(entry.id), url)
  const failed = { origin, url: shownUrl(url), tenant, input: null, warnings: [] }
  try {
    const { input, problems, warnings } = isOutpost ? readOutpost(entry) : readSvix(entry)
    const problem =
      problems.filter(Boolean).join('; ') || (tenant === null && withoutTenant(entry, allowNoTenant))
    if (problem) return { ...failed, problem }
    return {
      ...failed,
      input: { ...input, tenant, format: 'raw', metadata: { ...input.metadata, importedFrom: origin } },
      problem: null,
      warnings: warnings.filter((one) => one !== false),
    }
  } catch (error) {
    if (!isMillraceError(error)) throw error
    return { ...failed, problem: error.message }
  }
}

/** The origin is stored with the webhook, so that a repeated import finds it. Without an id, the URL identifies it. */
export function originOf(service: string, id: string | null, url: string): string {
  if (id) return `${service}:${id}`
  const plain = splitUserinfo(url).url
  return `${service}:url:${digest(parseUrl(plain)?.href ?? plain)}`
}

/** Stands for a text of any length in 16 characters. */
export function digest(text: string): string {
  return createHash('sha256').update(text).digest().toString('base64url', 0, 12)
}

function textOf(value: unknown): string | null {
  return typeof value === 'string' || typeof value === 'number' ? String(value) : null
}

function withoutTenant(entry: object, isAllowed: boolean): string | false {
  const misspelled = findMisspelledTenant(entry)
  if (misspelled === undefined && isAllowed) return false
  const advice =
    misspelled === undefined
      ? 'add "tenant" to its line, or pass --allow-no-tenant'
      : `rename "${misspelled}" to "tenant"`
  return `it has no tenant, so it would receive the events of all: ${advice}`
}
