import { parseBody } from '../../base/api/parse-body.ts'
import {
  importBody,
  type ComparedField,
  type ImportOptions,
  type ImportResult,
} from '../../base/api/webhook-import.ts'
import type { WebhookInput } from '../../base/api/webhook.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { translateError } from '../../postgres/db/translate-error.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { createSealer, type Sealer } from '../sealing/seal.ts'
import { openCredentials } from '../sealing/stored-credentials.ts'
import { noEncryptionKey, openSecret } from '../sealing/stored-secret.ts'
import type { SecretUrl } from '../sending/secret-url.ts'
import { secretText } from '../signing/secrets.ts'
import { candidatesOf } from './import-candidates.ts'
import { offsetAhead, tooManyWebhooks } from './insert-webhooks.ts'
import { formatFinder } from './known-format.ts'
import { newWebhook, type NewWebhook, type WebhookRules } from './new-webhook.ts'
import { storeImports, type Verdict } from './store-imports.ts'
import type { ByOption } from '../../events/streams/audit.ts'

/** The rules of the caller. */
export interface ImportTerms extends ByOption {
  /** For a key that is bound to a tenant: how many webhooks it may have on the stream. Default: no limit. */
  most?: number | undefined
  /** Checks an endpoint's fields against the key, and fills in its tenant. */
  own?(input: WebhookInput): WebhookInput
  /** An endpoint's error as the caller should see it. */
  shown?(error: MillraceError): MillraceError
}

/**
 * Creates a webhook for each endpoint that has none yet, like `createWebhook`, and returns what became of each. One
 * statement, which also wakes delivery, and one before it for formats that this process lacks. Imports to one stream take turns in the database, so none creates what another has.
 *
 * @throws INVALID_INPUT, INVALID_NAME if the stream or the list is invalid; ISOLATION_LEVEL; INVALID_SETTING if an endpoint
 *   is new, and there is no encryption key
 */
export async function importWebhooks(
  db: Db,
  request: { stream: string; endpoints: readonly unknown[] } & ImportOptions,
  rules: WebhookRules,
  { most, own = (input) => input, shown = (error) => error, ...options }: TxOption & ImportTerms = {},
): Promise<ImportResult[]> {
  const { stream, endpoints, dryRun } = parseBody(importBody, request)
  assertReadableName('stream', stream)
  const on = executorFor(db, options)
  const findFormat = formatFinder(on, rules.formats)
  // Without a key, the endpoints are only looked up, so that a program that imports the same ones at each start still starts.
  const hasKey = rules.sealer !== null
  const sealer = rules.sealer ?? (await createSealer({ current: crypto.randomUUID() }))
  const prepare = (input: WebhookInput): Promise<NewWebhook> =>
    newWebhook(input, { ...rules, sealer }, findFormat)
  const candidates = await candidatesOf(endpoints, { stream, own, prepare })
  const isReal = hasKey && dryRun !== true
  const verdicts = await storeImports(on, candidates, { stream, most, isReal, by: options.by })
  if (!hasKey && [...verdicts.values()].some(({ is }) => is === 'new')) throw noEncryptionKey()
  return Promise.all(
    candidates.map(async (candidate): Promise<ImportResult> => {
      const verdict = verdicts.get(candidate) ?? { is: 'invalid' }
      const error = refusalOf(verdict, most) ?? candidate.error
      if (error === undefined) return resultOf(candidate.webhook!, verdict, rules.sealer, isReal)
      const { code, message, details } = shown(error)
      return { result: 'failed', ...(verdict.own && { id: verdict.own }), error: { code, message, details } }
    }),
  )
}

function refusalOf(verdict: Verdict, most: number | undefined): MillraceError | undefined {
  const { is, other: webhook = null, otherTenant: tenant = null } = verdict
  if (is === 'refused') return translateError(verdict.refusal)
  if (is === 'ahead') return offsetAhead(verdict.last!)
  if (is === 'full') return tooManyWebhooks(most, verdict.ownLimit)
  if (is !== 'for all' && is !== 'twin') return undefined
  const problem =
    is === 'twin'
      ? `for the tenant "${tenant}", so its URL would get the events of both: delete ${webhook}, or set "shared"`
      : `without a tenant, and receives the events of all: delete ${webhook} first`
  const details = { field: 'tenant', webhook, tenant }
  return new MillraceError('CONFLICT', `the endpoint was imported ${problem}`, { details })
}

async function resultOf(
  { input, columns, shown }: NewWebhook,
  verdict: Verdict,
  sealer: Sealer | null,
  isReal: boolean,
): Promise<ImportResult> {
  const { own, other, otherTenant } = verdict
  const shared = other !== undefined && { sharedWith: { id: other, tenant: otherTenant! } }
  if (own === undefined && !isReal) return { result: 'new', ...shared }
  if (own === undefined)
    return { result: 'created', id: columns.id, ...(!input.secret && { secret: shown.secret }), ...shared }
  const differs = await differencesOf(input, { ...verdict, own }, sealer)
  return { result: 'exists', id: own, ...(differs.length > 0 && { differs }), ...shared }
}

/**
 * Adds the sealed fields to those that the database has compared. One that this process can't decrypt counts as different,
 * because an error would cost the results of the webhooks that were just created.
 */
async function differencesOf(
  { secret, auth }: NewWebhook['input'],
  { own, differs = [], sealed = '', sealedAuth }: Verdict & { own: string },
  sealer: Sealer | null,
): Promise<ComparedField[]> {
  const storedSecret = async (): Promise<string> => secretText(await openSecret(sealer, sealed, own))
  if (auth?.type === 'url' && !differs.includes('url')) {
    const stored = await openCredentials<SecretUrl>(sealer, sealedAuth, own, 'auth').catch(() => null)
    if (stored?.url !== auth.url) differs.unshift('url')
  }
  if (secret && secret !== (await storedSecret().catch(() => null))) differs.push('secret')
  return differs
}
