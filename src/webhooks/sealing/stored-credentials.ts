import { sql, type SQL } from 'drizzle-orm'
import type { Sealer } from './seal.ts'
import { openSecret, sealSecret } from './stored-secret.ts'

/** Each kind is encrypted by itself, so that one can change without the other. */
export type CredentialKind = 'auth' | 'headers'

/** The encryption context of credentials. @param owner that of the signing secret */
export function credentialsContext(owner: string, kind: CredentialKind): string {
  return `${owner} ${kind}`
}

/** The origin of a URL as it is stored, and a slash. Credentials are only sent there. */
export function originOf(url: string | SQL): SQL {
  return sql`substring(${url}::text, '^[^/]*//[^/]*/'::text)`
}

/** @throws like {@link sealSecret} */
export async function sealCredentials(
  sealer: Sealer | null,
  value: object | null,
  owner: string,
  kind: CredentialKind,
  stored?: string | null,
): Promise<string | null> {
  return value && sealSecret(sealer, JSON.stringify(value), credentialsContext(owner, kind), stored)
}

/** @throws like {@link openSecret} */
export async function openCredentials<Value>(
  sealer: Sealer | null,
  stored: string | null | undefined,
  owner: string,
  kind: CredentialKind,
): Promise<Value | null> {
  return stored
    ? (JSON.parse(await openSecret(sealer, stored, credentialsContext(owner, kind))) as Value)
    : null
}
