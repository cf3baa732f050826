import { base64urlnopad } from '@scure/base'
import type { TokenClaims } from '../../admin/keys/api-key.ts'
import type { SessionRules } from './session.ts'
import { bytesOf, sign, verifiedText } from './signature.ts'

const prefix = 'mr_token_'
const runPrefix = 'mr_run_'

/** Whether a text is meant as a token, valid or not. */
export function isToken(text: string): boolean {
  return text.startsWith(prefix) || text.startsWith(runPrefix)
}

/** Encodes the claims as text for headers and URLs. */
export function createToken(claims: TokenClaims, rootKey: string): Promise<string> {
  return sign(
    (claims.run ? runPrefix : prefix) + base64urlnopad.encode(bytesOf(JSON.stringify(claims))),
    'token',
    rootKey,
  )
}

/**
 * Reads the claims of a token; null: it is invalid or has expired. The caller has to check that the issuer's key
 * still exists.
 */
export async function readToken(token: string, { rootKey, now }: SessionRules): Promise<TokenClaims | null> {
  const start = token.startsWith(runPrefix) ? runPrefix : prefix
  const text = token.startsWith(start) ? await verifiedText(token, 'token', rootKey) : undefined
  if (text === undefined) return null
  const claims = JSON.parse(
    new TextDecoder().decode(base64urlnopad.decode(text.slice(start.length))),
  ) as TokenClaims
  // a token has to name what it reads: without a stream or a run, it would reach every stream
  return claims.until > now && (claims.stream !== null || claims.run) ? claims : null
}
