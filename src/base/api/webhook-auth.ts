import { body, list, object, oneOf, orNull, text, textMap, type Fields, type Schema } from './json-schema.ts'

/**
 * HTTP Basic authentication. `user:password@` in the URL means the same.
 *
 * Such a URL also works in `millrace import`, in an agent's subscription and as the target of a queue. A queue shows it
 * with `***@`: a changed URL with `***@` keeps the credentials, and one without removes them.
 */
export interface BasicAuth {
  /** HTTP Basic authentication, or OAuth 2 with client credentials. */
  type: 'basic'
  /** For `basic`: the user name. */
  username: string
  /** For `basic`: the password. */
  password: string
}

/**
 * OAuth 2 client credentials: each request has a bearer token from `tokenUrl`.
 *
 * - Concurrent deliveries to a webhook share one token request. The token is renewed a minute before it expires.
 *   Without `expires_in`, it is taken to last an hour.
 * - After a 401, Millrace gets a new token and sends the event again, in the same attempt if half of its timeout is
 *   left. A token that is less than 5 seconds old isn't renewed.
 * - Token requests count towards the attempt's `timeoutMs`, and towards the subrequests of a Worker.
 * - Without a token, the attempt fails with the cause `access-token` and the provider's reason, and is retried on
 *   schedule.
 * - Each process keeps up to 5,000 tokens in memory. A cold start fetches new ones, which matters if the provider bills
 *   for tokens.
 * - In `millrace/testing`, the token is always `test-token`.
 */
export interface OAuth2 {
  type: 'oauth2'
  /**
   * For `oauth2`: where to get tokens. It has to be `https` and a public address, unless the server allows others.
   *
   * It is checked when you store it, and whenever it is called. Redirects aren't followed.
   */
  tokenUrl: string
  /** For `oauth2`: the client's id. */
  clientId: string
  /** For `oauth2`: the client's secret. */
  clientSecret: string
  /** For `oauth2`: the scopes, separated by spaces. Default: none. */
  scope?: string
  /** For `oauth2`: the API that the token is for, if the provider asks for it. Default: none. */
  audience?: string
  /** For `oauth2`: whether the id and the secret are sent as Basic authentication, or in the body. Default: `basic`. */
  clientAuth?: 'basic' | 'body'
}

export type WebhookAuth = BasicAuth | OAuth2

/**
 * What an endpoint needs to let requests in. It is encrypted like the signing secret, and never returned. If the URL
 * gets another origin, pass it again. Null removes it.
 *
 * `millrace reseal` covers credentials. If an answer repeats one of six characters or more, the attempt log has `***`
 * in its place. That covers plain text, the credential's own Base64, and the escapes of JSON, URLs, forms and HTML,
 * also one inside another.
 */
export interface WebhookCredentials {
  /** Credentials for the `authorization` header. They are stored like the signing secret. */
  auth?: WebhookAuth | null
  /**
   * Like `headers`, for values such as API keys, which no call returns. They replace `headers` of the same name.
   *
   * They have the same limits, and a change replaces all of them, also an `authorization` or `cookie` that was given in
   * `headers`. `auth` wins over them. They win over an event's headers.
   */
  secretHeaders?: Record<string, string> | null
}

/** What a webhook shows of its credentials. */
export interface ShownCredentials {
  /** Without the user name, which is often an API key. Null: none. */
  auth: Pick<BasicAuth, 'type'> | Omit<OAuth2, 'clientSecret'> | null
  secretHeaderNames: string[]
}

const part: Schema<string> = { ...text, maxLength: 2048 }
const basic = { type: oneOf('basic') }
const client = {
  type: oneOf('oauth2'),
  tokenUrl: text,
  clientId: part,
  'scope?': part,
  'audience?': part,
  'clientAuth?': oneOf('basic', 'body'),
}

/** The credentials, as data. */
export const webhookCredentials = {
  auth: {
    oneOf: [body({ ...basic, username: part, password: part }), body({ ...client, clientSecret: part })],
    writeOnly: true,
    default: null,
    description:
      'credentials for the endpoint, such as {"type":"oauth2", "tokenUrl":…, "clientId":…, "clientSecret":…}',
  },
  secretHeaders: {
    ...textMap,
    writeOnly: true,
    default: null,
    description: 'headers to send with each request, whose values are never shown',
  },
} satisfies Fields<WebhookCredentials>

export const shownCredentials: Fields<ShownCredentials> = {
  auth: orNull({ oneOf: [object(basic), object(client)] }),
  secretHeaderNames: list(text),
}
