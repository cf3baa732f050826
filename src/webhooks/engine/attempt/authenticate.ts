import { lru, type LRU } from 'tiny-lru'
import type { OAuth2, WebhookAuth } from '../../../base/api/webhook-auth.ts'
import type { Clock } from '../../../base/ports/ports.ts'
import { splitHeaders } from '../../sealing/credential-headers.ts'
import type { Sealer } from '../../sealing/seal.ts'
import { openCredentials } from '../../sealing/stored-credentials.ts'
import { basicHeader } from '../../sending/basic-auth.ts'
import type { Cancel } from '../../sending/cancel.ts'
import { hideCredentials } from '../../sending/hide-credentials.ts'
import { requestToken, tokenFailure } from '../../sending/request-token.ts'
import { hideUrl, type SecretUrl } from '../../sending/secret-url.ts'
import type { Sender, SendFailure, SendResult } from '../../sending/sender.ts'
import { unlimited, type Allowance } from '../limits/allowance.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'

/** Its times are by the wall clock, which also runs while a function is frozen. */
interface Token {
  kind: 'token'
  header: string
  receivedAt: number
  renewAt: number
}

/** Access tokens. It holds no promises, so the invocations of a Worker can share it. */
export type Tokens = LRU<Token>

export const createTokens = (): Tokens => lru(5_000)

export interface AuthParts {
  sender: Sender
  sealer: Sealer | null
  clock: Clock
  tokens: Tokens
}

/** One attempt for a webhook with credentials. */
export interface AuthAttempt {
  webhook: ClaimedWebhook
  cancel: Cancel
  /** One request is already paid for. */
  allowance: Pick<Allowance, 'low' | 'spend'> | undefined
  /** Signs and sends the event with more headers. @param url the real one, if the webhook's is hidden */
  send(headers: Record<string, string>, timeoutMs: number, url?: string): Promise<SendResult>
}

/** A token is renewed this long before it expires, or after half of a shorter life. */
const marginMs = 60_000
/** A 401 doesn't renew a younger token: providers bill for tokens, and an endpoint may refuse them all. */
const freshMs = 5_000

/**
 * Requests for tokens that are under way. Only attempts that are cancelled together share one, so none is aborted by
 * another, or waits for another invocation.
 */
const underway = new WeakMap<Cancel, { key: string; token: Promise<Token | SendFailure> }>()

/**
 * Makes an attempt with the webhook's credentials. Its result doesn't contain them.
 *
 * @throws if they can't be decrypted
 */
export async function sendAuthenticated(parts: AuthParts, attempt: AuthAttempt): Promise<SendResult> {
  const { id, credentials, timeoutMs } = attempt.webhook
  const startedAt = parts.clock.now()
  const auth = await openCredentials<WebhookAuth | SecretUrl>(parts.sealer, credentials?.auth, id, 'auth')
  const own = await openCredentials<Record<string, string>>(parts.sealer, credentials?.headers, id, 'headers')
  const unencrypted = splitHeaders(attempt.webhook.headers).credentials
  const login = auth?.type === 'basic' ? [auth.username, auth.password] : []
  const send: AuthAttempt['send'] = async (more, leftMs, url) => {
    const headers = { ...unencrypted, ...own, ...more }
    return hideCredentials(await attempt.send(headers, leftMs, url), [...Object.values(headers), ...login])
  }
  if (auth?.type === 'url') return hideUrl(await send({}, timeoutMs, auth.url), auth.url)
  if (auth?.type !== 'oauth2') return send(auth ? { authorization: basicHeader(auth) } : {}, timeoutMs)
  const leftMs = (): number => Math.ceil(startedAt + timeoutMs - parts.clock.now())
  const key = `${id} ${credentials?.auth}`
  const result = await sendWithToken(parts, { ...attempt, send, client: auth, key, leftMs })
  return { ...result, durationMs: parts.clock.now() - startedAt }
}

interface TokenAttempt extends AuthAttempt {
  client: OAuth2
  /** Changes with the credentials. */
  key: string
  /** All requests of an attempt share its timeout. */
  leftMs(): number
}

/** After a 401, it sends once more with a new token, if half of the time is left. */
async function sendWithToken(parts: AuthParts, attempt: TokenAttempt, mayRepeat = true): Promise<SendResult> {
  const { tokens, clock } = parts
  const { key, leftMs, webhook } = attempt
  const token = await tokenFor(parts, attempt)
  if (token.kind === 'error') return token
  if (leftMs() <= 0) return tokenFailure('timeout', 'it came too late')
  const isFresh = clock.date().getTime() - token.receivedAt < freshMs
  const result = await attempt.send({ authorization: token.header }, leftMs())
  if (result.kind === 'error' || result.status !== 401 || isFresh) return result
  if (tokens.get(key) === token) tokens.delete(key)
  if (!mayRepeat || leftMs() < webhook.timeoutMs / 2) return result
  return payForRequest(attempt) ?? sendWithToken(parts, attempt, false)
}

async function tokenFor(parts: AuthParts, attempt: TokenAttempt): Promise<Token | SendFailure> {
  const { key, cancel } = attempt
  const known = parts.tokens.get(key)
  if (known !== undefined && known.renewAt > parts.clock.date().getTime()) return known
  const shared = underway.get(cancel)
  if (shared?.key === key) return shared.token
  const token = renew(parts, attempt).finally(() => underway.delete(cancel))
  underway.set(cancel, { key, token })
  return token
}

async function renew(
  { sender, tokens, clock }: AuthParts,
  attempt: TokenAttempt,
): Promise<Token | SendFailure> {
  const { client, key, cancel, leftMs } = attempt
  tokens.delete(key)
  const issued =
    payForRequest(attempt) ?? (await requestToken(sender, client, { timeoutMs: leftMs(), cancel }))
  if (issued.kind === 'error') return issued
  const { lifeMs, ...rest } = issued
  const receivedAt = clock.date().getTime()
  const token = { ...rest, receivedAt, renewAt: receivedAt + Math.max(lifeMs - marginMs, lifeMs / 2) }
  tokens.set(key, token)
  return token
}

/** A drain without a spare request is already stopping. The attempt doesn't count, and the next drain makes it. */
function payForRequest({ allowance = unlimited }: AuthAttempt): SendFailure | undefined {
  return !allowance.low && allowance.spend() ? undefined : tokenFailure('aborted', 'out of requests')
}
