import { sql } from 'drizzle-orm'
import type { WebhookAuth } from '../../base/api/webhook-auth.ts'
import type { WebhookChange, WebhookInput } from '../../base/api/webhook.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { hiddenUrl, isHiddenUrl, type SecretUrl } from '../sending/secret-url.ts'
import type { TargetPolicy } from '../sending/targets/target-url.ts'
import { noWebhook } from './get-webhook.ts'
import { parseWebhookChange } from './webhook-input.ts'

/** Checked settings, whose `auth` may be the real URL. */
export type WithSecretUrl<Settings> = Omit<Settings, 'auth'> & { auth?: WebhookAuth | SecretUrl | null }

/**
 * The checked input of a Slack or Discord webhook, as it is stored. With the order of the stream, a message that has to
 * wait for the rate limit holds back all others.
 *
 * @throws INVALID_INPUT
 */
export function forChat(input: WebhookInput): WithSecretUrl<WebhookInput> {
  assertNoAuth(input)
  return { ...input, ...hiding(input.url), ordering: 'stream' }
}

/**
 * Checks the changes to a webhook whose URL may be a secret. One statement if they have `url` or `auth`: a secret must not
 * reach the database unencrypted, not even as a parameter.
 *
 * @throws NOT_FOUND, INVALID_INPUT, TARGET_FORBIDDEN
 */
export async function checkedChange(
  on: Executor,
  id: string,
  change: WebhookChange,
  policy: TargetPolicy,
): Promise<WithSecretUrl<WebhookChange>> {
  const { url: given, ...others } = change
  const checked = parseWebhookChange(isHiddenUrl(given) ? others : change, policy)
  if (given === undefined && checked.auth === undefined) return checked
  const [stored] = await runQuery<{ url: string }>(
    on,
    sql`select url from ${on.tables.webhooks} where id = ${id}::text`,
  )
  if (stored === undefined) throw noWebhook()
  if (isHiddenUrl(given) && given !== stored.url)
    throw invalidInput('url', 'only stands for the secret URL of another webhook: give the whole URL')
  if (!isHiddenUrl(stored.url)) return checked
  assertNoAuth(checked)
  const { url, auth: _, ...settings } = checked
  return url === undefined ? settings : { ...settings, ...hiding(url) }
}

function hiding(url: string): { url: string; auth: SecretUrl } {
  return { url: hiddenUrl(url), auth: { type: 'url', url } }
}

function assertNoAuth({ auth }: Pick<WebhookChange, 'auth'>): void {
  if (auth)
    throw invalidInput('auth', 'or credentials in the URL do not apply to Slack and Discord: remove them')
}
