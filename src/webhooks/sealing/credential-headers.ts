// Headers that always hold a credential. They are stored as secret headers, wherever they are given. A webhook may
// still have them unencrypted in its column `headers`, until `millrace reseal` moves them.
import { sql, type SQL } from 'drizzle-orm'
import type { Sealer } from './seal.ts'
import { openCredentials } from './stored-credentials.ts'

type HeaderValues = Record<string, string>

/** In lower case, as they are stored. `proxy-authorization` can't be set at all. */
export const credentialHeaders: readonly string[] = ['authorization', 'cookie']

const namesInSql = (): SQL => sql.raw(`'{${credentialHeaders.join()}}'::text[]`)

/** Whether one of these headers holds a credential. */
export function hasCredentials(headers: HeaderValues): boolean {
  return credentialHeaders.some((name) => name in headers)
}

/** Separates the headers that hold a credential from the others. */
export function splitHeaders(headers: HeaderValues): Record<'credentials' | 'ordinary', HeaderValues> {
  const pick = (isCredential: boolean): HeaderValues =>
    Object.fromEntries(
      Object.entries(headers).filter(([name]) => credentialHeaders.includes(name) === isCredential),
    )
  return { credentials: pick(true), ordinary: pick(false) }
}

/** An SQL condition: a webhook's column `headers` has a credential. */
export function storesCredentials(headers: SQL): SQL {
  return sql`(${ordinaryHeaders(headers)} <> ${headers}::jsonb)`
}

/** A webhook's column `headers` without its credentials, as `jsonb`. */
export function ordinaryHeaders(headers: SQL): SQL {
  return sql`(${headers}::jsonb - ${namesInSql()})`
}

/** Only the credentials in a webhook's column `headers`, as `jsonb`; null: it has none. */
export function storedCredentials(headers: SQL): SQL {
  return sql`(select jsonb_object_agg(h.key, h.value) from json_each_text(${headers}) h where h.key = any (${namesInSql()}))`
}

/** The columns of a webhook that hold headers, as text. */
export interface StoredHeaders {
  id: string
  headers: string
  sealed: string | null
}

/**
 * All secret headers of a webhook. As in a request, an encrypted one wins.
 *
 * @throws INVALID_SETTING if they were encrypted with a key that isn't known here
 */
export async function openSecretHeaders(
  sealer: Sealer | null,
  { id, headers, sealed }: StoredHeaders,
): Promise<HeaderValues> {
  const { credentials } = splitHeaders(JSON.parse(headers) as HeaderValues)
  return { ...credentials, ...(await openCredentials<HeaderValues>(sealer, sealed, id, 'headers')) }
}
