import { sql, type SQL } from 'drizzle-orm'
import type {
  BasicAuth,
  ShownCredentials,
  WebhookAuth,
  WebhookCredentials,
} from '../../base/api/webhook-auth.ts'
import type { WebhookChange } from '../../base/api/webhook.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { storesCredentials } from '../sealing/credential-headers.ts'
import type { Sealer } from '../sealing/seal.ts'
import { originOf, sealCredentials } from '../sealing/stored-credentials.ts'
import { checkedBasicAuth } from '../sending/basic-auth.ts'
import { validateCustomHeaders } from '../sending/custom-headers.ts'
import type { SecretUrl } from '../sending/secret-url.ts'
import { storedTargetUrl, type TargetPolicy } from '../sending/targets/target-url.ts'
import type { WithSecretUrl } from './secret-url.ts'
import { columnOf, storedValue, type Column, type Columns } from './stored-fields.ts'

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

/** The values of the columns that store a webhook's credentials. Those of absent credentials are missing. */
export async function credentialValues(
  sealer: Sealer | null,
  id: string,
  { auth, secretHeaders }: WithSecretUrl<Pick<WebhookChange, 'auth' | 'secretHeaders'>>,
): Promise<Columns> {
  const values: Columns = {}
  if (auth !== undefined) {
    values.auth = auth && shownAuth(auth)
    values.sealedAuth = await sealCredentials(sealer, auth, id, 'auth')
  }
  if (secretHeaders !== undefined) {
    const headers = Object.keys(secretHeaders ?? {}).length > 0 ? secretHeaders : null
    values.secretHeaderNames = headers && JSON.stringify(Object.keys(headers))
    values.sealedHeaders = await sealCredentials(sealer, headers, id, 'headers')
  }
  return values
}

/** The assignments that change a webhook's credentials. Credentials that are absent stay as they are. */
export async function credentialAssignments(
  on: Executor,
  sealer: Sealer | null,
  id: string,
  change: WithSecretUrl<WebhookChange>,
): Promise<SQL[]> {
  const values = await credentialValues(sealer, id, change)
  const after = (column: Column): SQL =>
    column in values ? storedValue(on, column, values[column]) : columnOf(on, column)
  return [
    ...(Object.keys(values) as Column[]).map((column) => sql`${columnOf(on, column)} = ${after(column)}`),
    sql`credentials_origin = case when coalesce(${after('sealedAuth')}, ${after('sealedHeaders')}) is not null
      then ${originOf(change.url ?? sql`url`)} end`,
  ]
}

function shownAuth(auth: WebhookAuth | SecretUrl): ShownCredentials['auth'] {
  if (auth.type === 'url') return null
  if (auth.type === 'basic') return { type: 'basic' }
  const { clientSecret: _, ...shown } = auth
  return shown
}

/**
 * The field of a webhook whose stored credentials a change would send to another origin; null: none. Otherwise, whoever
 * can change the URL could read them.
 */
export function exposedField({ url, auth, secretHeaders }: WithSecretUrl<WebhookChange>): SQL {
  return sql`case when ${originOf(sql`url`)} <> ${originOf(url ?? sql`url`)} then case
    when ${auth === undefined}::boolean and sealed_auth is not null then 'auth'
    when ${secretHeaders === undefined}::boolean and ${hasSecretHeaders()} then 'secretHeaders' end end`
}

/** An SQL condition: the webhook has secret headers, encrypted or not. */
export function hasSecretHeaders(): SQL {
  return sql`(sealed_headers is not null or ${storesCredentials(sql`headers`)})`
}

/** The error for credentials that a change would send to another origin. */
export function otherOrigin(field: string): MillraceError {
  const message = `${field} must be given again or removed, because the URL has another origin`
  return new MillraceError('INVALID_INPUT', message, { details: { field, reason: 'origin' } })
}
