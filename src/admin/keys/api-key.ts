import { hex } from '@scure/base'
import type { RunReference } from '../../base/api/job.ts'
import type { Scope } from '../../base/api/key.ts'
import type { GrantedPortal } from '../../base/api/token.ts'

/** What a key gives access to. */
export interface Grant {
  /** The id of the API key; null: the access doesn't come from an API key. */
  keyId: string | null
  /** @internal For `millrace.audit`. Absent: the access doesn't come from a key. */
  keyName?: string
  scopes: readonly Scope[]
  /** Only these streams; null or absent: there is no such list. */
  streams?: readonly string[] | null
  /** Only streams whose names begin with this, and nothing else; null: everything. */
  streamPrefix: string | null
  /** Only what belongs to this tenant; null: everything. */
  tenant: BoundTenant | null
  /** @internal How often its key, or the key that created its token, was changed. Absent: never. Null: never, and an earlier release created it. */
  revision?: number | null
  /** @internal The hash of the console's session that it comes from. */
  session?: string
  /** Set for a token, which can do less than a key: see `callers` in src/base/api/routes. */
  token?: TokenClaims
  /** Set if the access comes from the app's `authorize`. */
  isAppLogin?: true
}

/** The contents of a token. Its owner can read them, but not change them. */
export interface TokenClaims {
  /** Who created it: `root`, or the hash of an API key. */
  issuer: string
  /** Epoch milliseconds. */
  until: number
  /** @internal When a run's token was issued, in epoch milliseconds. See src/server/http/run-binding.ts. */
  issuedAt?: number
  /** Only this stream; null: every stream. */
  stream: string | null
  /** Only the tenant whose key has this hash, as long as that key exists: see tenant-key.ts. Null: all tenants. */
  tenantKey: string | null
  /** It gives access to the tenant's portal, with these settings; absent: it reads events. */
  portal?: GrantedPortal
  /** It shows this run, and no events. */
  run?: RunReference & {
    showError: boolean
    /** @internal See src/server/http/run-binding.ts. */
    sent?: [earliestMs: number, latestMs: number]
  }
}

/** The tenant that a key is bound to. */
export interface BoundTenant {
  name: string
  /** 64 hexadecimal digits that are used to hide offsets from the key. The same for all keys of the tenant. */
  secret: string
}

/** Enough random bytes that nobody can guess a key. */
const secretBytes = 24

/** A new key: `mr_key_` and 48 hexadecimal digits. */
export function createSecret(): string {
  return `mr_key_${randomHex(secretBytes)}`
}

/** A new key's id. */
export function createKeyId(): string {
  return `key_${randomHex(10)}`
}

/** Whether a text looks like a key. If it doesn't, there is no need to query the database. */
export function isSecret(text: string): boolean {
  return /^mr_key_[0-9a-f]{48}$/.test(text)
}

/** So many random bytes. */
export function randomHex(bytes: number): string {
  return hex.encode(crypto.getRandomValues(new Uint8Array(bytes)))
}
