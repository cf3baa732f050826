import { bodyOf } from './data.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { CallOptions, CreateOptions } from './types.ts'

/** A lock that you hold. */
export interface HeldLock {
  name: string
  /** Proves that you hold it. */
  token: string
  /** Higher than the fence of every earlier holder. */
  fence: number
  /** ISO 8601: when it expires unless you renew it, by the database's clock. */
  until: string
}

/** The state of a lock, without its token. */
export interface LockState {
  name: string
  held: boolean
  fence: number | null
  until: string | null
}

/** A lock on the server. */
export interface LockClient {
  readonly name: string
  /**
   * Acquires the lock for `ttlMs` (100 to 86,400,000), and waits up to `waitMs` (30,000) for it.
   *
   * @throws CONFLICT if somebody else holds it
   */
  acquire(options: { ttlMs: number; waitMs?: number } & CreateOptions): Promise<HeldLock>
  /**
   * Extends the lock to `ttlMs` from now on. Returns when it expires.
   *
   * @throws LEASE_LOST
   */
  renew(token: string, options: { ttlMs: number } & CallOptions): Promise<string>
  /** @throws LEASE_LOST */
  release(token: string, options?: CallOptions): Promise<void>
  state(options?: CallOptions): Promise<LockState>
}

/** @throws INVALID_NAME for names that can't be part of a URL */
export function createLock(send: Send, name: string): LockClient {
  const path = `/v1/locks/${segment('lock', name)}`
  return {
    name,
    async acquire({ ttlMs, waitMs, signal, idempotencyKey }) {
      const body = bodyOf({ ttlMs, waitMs })
      return jsonOf(await send({ method: 'POST', path, body, signal, idempotencyKey, waitMs: waitMs ?? 0 }))
    },
    async renew(token, { ttlMs, signal }) {
      const body = bodyOf({ token, ttlMs })
      return jsonOf<{ until: string }>(await send({ method: 'PUT', path, body, signal })).until
    },
    async release(token, { signal } = {}) {
      await send({ method: 'DELETE', path, body: bodyOf({ token }), signal })
    },
    state: async ({ signal } = {}) => jsonOf(await send({ path, signal })),
  }
}
