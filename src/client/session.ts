import type { GrantedPortal } from '../base/api/token.ts'
import { bodyOf } from './data.ts'
import type { Scope } from './keys.ts'
import { jsonOf, type Send } from './request.ts'
import type { CallOptions } from './types.ts'

/** What a key or a session can do. */
export interface Grant {
  /** The name of the API key, or `root`. Absent for a token, the app's login, and a tenant's key without `manage`. */
  keyName?: string
  scopes: Scope[]
  /** It can only use these streams; null: it has a `streamPrefix`, or no tenant. */
  streams: string[] | null
  /** It can only use streams whose names begin with this; null: everything. */
  streamPrefix: string | null
  /** It can only use what belongs to this tenant; null: everything. */
  tenant: string | null
  /** For a token: the stream it gives access to; null: all. */
  stream?: string | null
  /** For a token: ISO 8601, UTC. */
  expiresAt?: string
  /** For a link to a customer's portal. */
  portal?: GrantedPortal
  /** True if the access comes from the app's `authorize`. Only the app can end it. */
  appLogin?: boolean
}

/** A browser session: a cookie that replaces the key, for clients in the server's own pages. */
export interface SessionClient {
  /**
   * Logs in, with a key or with the code of a login link.
   *
   * @throws UNAUTHORIZED
   */
  begin(credentials: { key: string } | { code: string }, options?: CallOptions): Promise<Grant>
  /** What this key or session can do. @throws UNAUTHORIZED */
  get(options?: CallOptions): Promise<Grant>
  /** Logs out. All servers reject the cookie within 10 seconds. */
  end(options?: CallOptions): Promise<void>
}

const path = '/v1/session'

export function createSession(send: Send): SessionClient {
  return {
    async begin(credentials, { signal } = {}) {
      return jsonOf(await send({ method: 'POST', path, body: bodyOf(credentials), signal }))
    },
    get: async ({ signal } = {}) => jsonOf(await send({ path, signal })),
    async end({ signal } = {}) {
      await send({ method: 'DELETE', path, signal })
    },
  }
}
