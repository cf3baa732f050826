// Moves a credential that is given in `headers`, such as `authorization`, to the webhook's secret headers.
import { sql, type SQL } from 'drizzle-orm'
import type { WebhookChange } from '../../base/api/webhook.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import {
  hasCredentials,
  openSecretHeaders,
  ordinaryHeaders,
  splitHeaders,
  storedCredentials,
  storesCredentials,
  type StoredHeaders,
} from '../sealing/credential-headers.ts'
import type { Sealer } from '../sealing/seal.ts'
import { otherOrigin } from './credentials.ts'
import { noWebhook } from './get-webhook.ts'
import { storedValue } from './stored-fields.ts'

type HeaderFields = Pick<WebhookChange, 'url' | 'headers' | 'secretHeaders'>

/** Checked settings, with the credentials of `headers` in `secretHeaders`. Those that are there already win. */
export function withSecretHeaders<Settings extends HeaderFields>(settings: Settings): Settings {
  if (!settings.headers || !hasCredentials(settings.headers)) return settings
  const { credentials, ordinary } = splitHeaders(settings.headers)
  return { ...settings, headers: ordinary, secretHeaders: { ...credentials, ...settings.secretHeaders } }
}

/**
 * Like {@link withSecretHeaders}, for a change. If it has a credential in `headers` and no `secretHeaders`, the webhook
 * keeps its other secret headers. That takes one statement.
 *
 * @returns `isCurrent` is then an SQL condition: nobody has changed what was read
 * @throws NOT_FOUND; INVALID_INPUT if those others would go to another origin; INVALID_SETTING if they can't be decrypted
 */
export async function keepingSecretHeaders<Change extends HeaderFields>(
  on: Executor,
  id: string,
  given: Change,
  sealer: Sealer | null,
): Promise<{ change: Change; isCurrent?: SQL }> {
  const change = withSecretHeaders(given)
  if (change.secretHeaders === undefined || given.secretHeaders !== undefined) return { change }
  const [stored] = await runQuery<StoredHeaders & { url: string }>(
    on,
    sql`select id, url, coalesce(headers::text, '{}') as headers, sealed_headers as sealed
      from ${on.tables.webhooks} where id = ${id}::text`,
  )
  if (stored === undefined) throw noWebhook()
  const secretHeaders = { ...(await openSecretHeaders(sealer, stored)), ...change.secretHeaders }
  const keepsOthers = Object.keys(secretHeaders).length > Object.keys(change.secretHeaders ?? {}).length
  if (keepsOthers && new URL(change.url ?? stored.url).origin !== new URL(stored.url).origin)
    throw otherOrigin('secretHeaders')
  return {
    change: { ...change, secretHeaders },
    isCurrent: sql`url = ${stored.url}::text and coalesce(headers::text, '{}') = ${stored.headers}::text
      and sealed_headers is not distinct from ${stored.sealed}::text`,
  }
}

/**
 * The column `headers` after a change. An unencrypted credential in it counts as a secret header: no result shows it, so
 * new `headers` keep it, and only new `secretHeaders` replace it.
 */
export function headersAfter(on: Executor, { headers, secretHeaders }: HeaderFields): SQL {
  const stored = sql`headers`
  const given = headers === undefined ? stored : storedValue(on, 'headers', headers)
  const isReplaced = secretHeaders !== undefined
  const after = isReplaced
    ? sql`${ordinaryHeaders(given)}::json`
    : sql`case when ${ordinaryHeaders(given)} = ${ordinaryHeaders(stored)} then ${stored}
        else (${given}::jsonb || ${storedCredentials(stored)})::json end`
  return sql`(case when ${storesCredentials(stored)} then ${after} else ${given} end)`
}
