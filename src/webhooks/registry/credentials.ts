import { sql, type SQL } from 'drizzle-orm'
import type { BasicAuth, ShownCredentials, WebhookAuth, WebhookCredentials } from '../../api/webhook-auth.ts'
import type { WebhookChange } from '../../api/webhook.ts'
import { invalidInput } from '../../errors/millrace-error.ts'
import type { Sealer } from '../sealing/seal.ts'
import { sealCredentials } from '../sealing/stored-credentials.ts'
import { checkedBasicAuth } from '../sending/basic-auth.ts'
import { validateCustomHeaders } from '../sending/custom-headers.ts'
import { storedTargetUrl, type TargetPolicy } from '../sending/target-url.ts'

/**
 * Checks the credentials in a request, and returns those that it sets.
 *
 * @param inUrl those of its URL
 * @throws INVALID_INPUT, TARGET_FORBIDDEN
 */
export function checkedCredentials(
  input: WebhookChange,
  inUrl: BasicAuth | undefined,
  policy: TargetPolicy,
): WebhookCredentials {
  const { headers, secretHeaders } = input
  if (inUrl && input.auth) throw invalidInput('auth', 'conflicts with the credentials in the URL: remove one')
  const auth = inUrl ?? (input.auth && checkedAuth(input.auth, policy))
  if (auth && Object.keys({ ...headers, ...secretHeaders }).some((name) => /^authorization$/i.test(name)))
    throw invalidInput('auth', 'or credentials in the URL conflict with the Authorization header: remove one')
  return {
    ...(auth && { auth }),
    ...(secretHeaders && { secretHeaders: validateCustomHeaders(secretHeaders, 'secretHeaders') }),
  }
}

function checkedAuth(auth: WebhookAuth, policy: TargetPolicy): WebhookAuth {
  if (auth.type === 'basic') return checkedBasicAuth(auth, 'auth')
  for (const name of ['clientId', 'clientSecret'] as const)
    if (auth[name] === '') throw invalidInput(`auth.${name}`, 'must not be empty')
  return { ...auth, tokenUrl: storedTargetUrl(auth.tokenUrl, policy, 'auth.tokenUrl') }
}

/** The values of the columns that store a webhook's credentials, by name. Credentials that are absent stay as they are. */
export async function credentialColumns(
  sealer: Sealer | null,
  id: string,
  { url, auth, secretHeaders }: WebhookChange,
): Promise<[string, SQL][]> {
  const columns: Record<string, SQL> = {}
  const json = (value: object | null): SQL => sql`${value && JSON.stringify(value)}::text::json`
  if (auth !== undefined) {
    columns.auth = json(auth && shownAuth(auth))
    columns.sealed_auth = sql`${await sealCredentials(sealer, auth, id, 'auth')}::text`
  }
  if (secretHeaders !== undefined) {
    const headers = Object.keys(secretHeaders ?? {}).length > 0 ? secretHeaders : null
    columns.secret_header_names = json(headers && Object.keys(headers))
    columns.sealed_headers = sql`${await sealCredentials(sealer, headers, id, 'headers')}::text`
  }
  columns.credentials_origin = sql`case
    when coalesce(${columns.sealed_auth ?? sql`sealed_auth`}, ${columns.sealed_headers ?? sql`sealed_headers`}) is not null
    then ${originOf(url ?? sql`url`)} end`
  return Object.entries(columns)
}

function shownAuth(auth: WebhookAuth): ShownCredentials['auth'] {
  if (auth.type === 'basic') return { type: 'basic' }
  const { clientSecret: _, ...shown } = auth
  return shown
}

/** The origin of a URL as it is stored, and a slash. */
export function originOf(url: string | SQL): SQL {
  return sql`substring(${url}::text, '^[^/]*//[^/]*/'::text)`
}

/**
 * The field of a webhook whose stored credentials a change would send to another origin; null: none. Otherwise, whoever
 * can change the URL could read them.
 */
export function exposedField({ url, auth, secretHeaders }: WebhookChange): SQL {
  return sql`case when credentials_origin <> ${originOf(url ?? sql`url`)} then case
    when ${auth === undefined}::boolean and sealed_auth is not null then 'auth'
    when ${secretHeaders === undefined}::boolean and sealed_headers is not null then 'secretHeaders' end end`
}
