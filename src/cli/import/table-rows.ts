// A row of the company's own table, as an endpoint.
import { webhookSettings, type WebhookInput } from '../../base/api/webhook.ts'
import { isOwnFormat } from '../../base/api/webhook-format.ts'
import { invalidInput, isMillraceError } from '../../base/errors/millrace-error.ts'
import { isNullWord, readCell } from './cells.ts'
import { tableFields } from './columns.ts'
import { damageIn, doubtIn, repairOf } from './damage.ts'
import { doubtInSecret, doubtInTenant, doubtInTypes } from './doubts.ts'
import type { ForeignEndpoint } from './endpoints.ts'
import type { ImportFlags } from './importer.ts'
import { noSecret } from './services.ts'
import { tenantProblem, tenantWarnings } from './tenant.ts'

/** A row of a file. */
export interface TableRow {
  /** By field, without those that it has no column for. Null: NULL. */
  values: Record<string, unknown>
  /** The ignored column that says that the row gets no events. */
  offIn?: string | undefined
  /** Null: the file is JSON, which keeps every text as it is. */
  separator: string | null
}

/** The fields that are taken character for character. */
const exact = ['id', 'tenant', 'secret']

/** Slack and Discord verify no signature. */
const chatUrl = /^https:\/\/(hooks\.slack|discord|discordapp)\.com\//

const noOwnSecret =
  'it has no secret, so it gets a new one: if its format must not use that, mark it in "metadata"'
const nullTime =
  'disableAfterMs is null, which means five days in a table: for never, write "none" before you import, or run `millrace webhooks update --disable-after-ms none` afterwards'
const inactive =
  'it is paused, so its events wait until it is resumed: remove the line if it must never get them'

/** Reads a row. If it can't be imported, `problem` says why. */
export function readTableRow(row: TableRow, flags: ImportFlags): ForeignEndpoint {
  const { id, tenant } = row.values
  // no spreads, which would take as long as all the rest
  const endpoint = unreadable('')
  if (typeof id === 'string') endpoint.origin = id
  if (typeof tenant === 'string') endpoint.tenant = tenant
  try {
    const input = inputOf(row, flags)
    endpoint.problem = tenantProblem({}, endpoint.tenant, flags.allowNoTenant ?? false) || null
    if (endpoint.problem === null) [endpoint.input, endpoint.warnings] = [input, warningsOf(row, input)]
  } catch (error) {
    if (!isMillraceError(error)) throw error
    endpoint.problem = error.message
  }
  return endpoint
}

function inputOf({ values, separator }: TableRow, flags: ImportFlags): Omit<WebhookInput, 'stream'> {
  const input: Record<string, unknown> = {}
  for (const field in values) {
    const value = readValue(values[field], field, separator)
    if ((field === 'active' || field === 'paused') && typeof value !== 'boolean')
      throw invalidInput(field, 'must be true or false')
    if (field === 'active') input.paused = !value
    else if (field === 'disableAfterMs') input[field] = disableAfterOf(value)
    else if (field !== 'id') input[field] = field === 'types' ? typesOf(value) : value
  }
  if (!values.id || !input.url) throw invalidInput(values.id ? 'url' : 'id', 'is missing')
  input.secret ||= null
  input.format ??= flags.format
  return input as unknown as Omit<WebhookInput, 'stream'>
}

function readValue(value: unknown, field: string, separator: string | null): unknown {
  if (separator !== null && typeof value === 'string' && value.includes('\ufffd'))
    throw invalidInput(field, 'is not UTF-8, but perhaps Windows-1252: save the file as "CSV UTF-8"')
  if (separator === '\t' && field !== 'description' && typeof value === 'string' && /\\(?!N$)/.test(value))
    throw invalidInput(
      field,
      'has a backslash, which is an escape in some files with tabs: export with commas',
    )
  if (exact.includes(field)) return readExact(value, field, separator)
  return typeof value === 'string' ? readCell(value, tableFields[field]!, field) : value
}

function readExact(value: unknown, field: string, separator: string | null): string | null {
  if (value === null) return null
  if (typeof value !== 'string') throw invalidInput(field, 'must be a string')
  const damage = separator === null ? undefined : damageIn(value)
  if (damage !== undefined) throw invalidInput(field, `${damage}: ${repairOf(value)}`)
  return value
}

/** To the server, null means never, and its message would suggest that. In a table, NULL is an empty cell. */
function disableAfterOf(value: unknown): number | null | undefined {
  if (value === null) return undefined
  if (value === 'none') return null
  const { minimum, maximum } = webhookSettings.disableAfterMs
  if (typeof value === 'number' && value >= minimum && value <= maximum) return value
  throw invalidInput('disableAfterMs', `must be from ${minimum} to ${maximum}, or "none" for never`)
}

/** Whether the file spells out a null, and doesn't just leave the cell empty. */
function saysNull(cell: unknown, separator: string | null): boolean {
  return typeof cell === 'string' ? isNullWord(cell.trim()) : cell === null && separator === null
}

/** Some senders send everything to an endpoint without types, and others nothing. */
function typesOf(types: unknown): unknown {
  if (types === null || (Array.isArray(types) && types.length === 0))
    throw invalidInput('types', 'is empty: write * for all types, or remove the line if it gets none')
  return Array.isArray(types) && types.includes('*') ? null : types
}

function warningsOf({ values, offIn, separator }: TableRow, input: Omit<WebhookInput, 'stream'>): string[] {
  const { tenant = null, url, secret, types, metadata, format, paused } = input
  // JSON is the way to import what CSV refuses, so there it is only a warning
  const damage = (field: string, text: string): string | false => {
    const sign = separator === null ? damageIn(text) : undefined
    return sign !== undefined && `${field} ${sign}`
  }
  return [
    ...tenantWarnings({}, tenant, metadata),
    tenant !== null && (damage('tenant', tenant) || doubtInTenant(tenant)),
    !secret && !chatUrl.test(url) && (format && isOwnFormat(format) ? noOwnSecret : noSecret),
    typeof secret === 'string' && (damage('secret', secret) || doubtInSecret(secret)),
    doubtInTypes(types),
    saysNull(values.disableAfterMs, separator) && nullTime,
    'active' in values && paused === true && inactive,
    offIn !== undefined &&
      paused !== true &&
      `"${offIn}" is ignored, but says that this row should get no events`,
    ...(separator === null
      ? []
      : exact.map((field) => doubtIn(field, (values[field] as string | null) ?? ''))),
  ].filter((one) => one !== false)
}

/** A line that is no row. None of its cells is shown, because any of them may be the secret. */
export function unreadable(problem: string): ForeignEndpoint {
  return {
    origin: '',
    hasUniqueId: true,
    isOwn: true,
    tenant: null,
    input: null,
    problem,
    warnings: [],
    names: {},
  }
}
