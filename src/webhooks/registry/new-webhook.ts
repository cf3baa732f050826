// What happens to a new webhook before its statement, whether it is created alone or imported with others.
import { webhookSettings, type WebhookInput } from '../../base/api/webhook.ts'
import type { Sealer } from '../sealing/seal.ts'
import { sealSecret } from '../sealing/stored-secret.ts'
import type { LocalFormats } from '../sending/formats/own-format.ts'
import type { TargetPolicy } from '../sending/targets/target-url.ts'
import { credentialValues } from './credentials.ts'
import type { FindFormat } from './known-format.ts'
import { withSecretHeaders } from './secret-headers.ts'
import { forChat, type WithSecretUrl } from './secret-url.ts'
import { signingSecret } from './signing-secret.ts'
import { storedFields, type Columns } from './stored-fields.ts'
import { createWebhookId } from './webhook-id.ts'
import { parseWebhookInput } from './webhook-input.ts'

/** The rules for creating and changing webhooks. */
export interface WebhookRules {
  /** Null: there is no encryption key, so no secret can be stored. */
  sealer: Sealer | null
  policy: TargetPolicy
  /** The formats of this process. Default: none. */
  formats?: LocalFormats | undefined
}

/** A webhook that is ready to be inserted. */
export interface NewWebhook {
  /** After its check. */
  input: WithSecretUrl<WebhookInput>
  /** As `storedValue` reads them. */
  columns: Columns & { id: string }
  /** The secret as it is stored. */
  sealed: string
  /** What only its creator is told. */
  shown: { secret: string; publicKey?: string }
}

/**
 * Checks the fields of a new webhook, and encrypts its secrets.
 *
 * @param givenId default: a random one
 * @throws INVALID_INPUT, INVALID_NAME, TARGET_FORBIDDEN; `details.field` names the field. INVALID_SETTING without an encryption key
 */
export async function newWebhook(
  value: unknown,
  rules: WebhookRules,
  findFormat: FindFormat,
  givenId?: string,
): Promise<NewWebhook> {
  const checked = withSecretHeaders(parseWebhookInput(value, rules.policy))
  const { chat } = await findFormat(checked.stream, checked.format ?? 'standard')
  const input = chat === null ? checked : forChat(checked)
  const { version, secret, stored, publicKey } = await signingSecret(checked)
  const id = givenId ?? createWebhookId()
  const credentials = await credentialValues(rules.sealer, id, input)
  const columns: NewWebhook['columns'] = Object.assign(credentials, {
    id,
    state: input.paused ? 'paused' : 'active',
    disableAfterMs: webhookSettings.disableAfterMs.default,
  })
  for (const field of storedFields) if (input[field] !== undefined) columns[field] = input[field]
  columns.signature = version
  if (credentials.sealedAuth || credentials.sealedHeaders)
    columns.credentialsOrigin = `${new URL(input.url).origin}/`
  return {
    input,
    columns,
    sealed: await sealSecret(rules.sealer, stored, id),
    shown: { secret, ...(publicKey === null ? {} : { publicKey }) },
  }
}
