import type { OAuth2 } from '../../base/api/webhook-auth.ts'
import { answerFields, cleanLine } from './answer-text.ts'
import { basicHeader } from './basic-auth.ts'
import { describeAnswer, noToken } from './failure-text.ts'
import { hideIn } from './hide-credentials.ts'
import type { Sender, SendErrorReason, SendFailure, SendRequest } from './sender.ts'

export interface IssuedToken {
  kind: 'token'
  /** The value of the `authorization` header. */
  header: string
  lifeMs: number
}

/** For a token that doesn't say when it expires. */
const defaultLifeMs = 3_600_000

/** Asks for an access token. The sender checks the URL like any other. Source: RFC 6749, sections 2.3.1, 4.4 and 5. */
export async function requestToken(
  sender: Sender,
  client: OAuth2,
  limits: Pick<SendRequest, 'timeoutMs' | 'cancel'>,
): Promise<IssuedToken | SendFailure> {
  const request = requestOf(client)
  const result = await sender.send({ ...request, ...limits, needsEnd: true })
  if (result.kind === 'error') return tokenFailure(result.reason, result.message)
  const { access_token: token, token_type: type, expires_in: seconds, ...rest } = answerFields(result.body)
  const isOk = result.status < 300
  if (
    isOk &&
    typeof token === 'string' &&
    /^[!-~]+$/.test(token) &&
    /^bearer$/i.test(typeof type === 'string' ? type : 'bearer')
  ) {
    // some providers send the number as a string
    const lifeMs = typeof seconds === 'object' ? NaN : Number(seconds) * 1000
    return { kind: 'token', header: `Bearer ${token}`, lifeMs: lifeMs > 0 ? lifeMs : defaultLifeMs }
  }
  // the other fields may hold a token
  const reasons = [rest.error, rest.error_description].filter((one) => typeof one === 'string')
  const what = `the token URL ${describeAnswer(result)}${isOk ? ' without a bearer token' : ''}`
  const credentials = [client.clientSecret, request.headers.authorization ?? '']
  return tokenFailure('protocol', hideIn([what, ...reasons].join(': '), credentials))
}

/** The result of an attempt that got no token. */
export function tokenFailure(reason: SendErrorReason, why: string): SendFailure {
  return { kind: 'error', reason, message: cleanLine(`${noToken}: ${why}`).toWellFormed(), durationMs: 0 }
}

function requestOf(client: OAuth2): Pick<SendRequest, 'url' | 'headers' | 'body'> {
  const { clientId, clientSecret, scope, audience } = client
  const isInBody = client.clientAuth === 'body'
  const form = {
    grant_type: 'client_credentials',
    scope,
    audience,
    ...(isInBody && { client_id: clientId, client_secret: clientSecret }),
  }
  const login = { username: encodeURIComponent(clientId), password: encodeURIComponent(clientSecret) }
  return {
    url: client.tokenUrl,
    headers: {
      accept: 'application/json',
      'content-type': 'application/x-www-form-urlencoded',
      ...(!isInBody && { authorization: basicHeader(login) }),
    },
    body: Object.entries(form)
      .flatMap(([name, value]) => (value ? `${name}=${encodeURIComponent(value)}` : []))
      .join('&'),
  }
}
