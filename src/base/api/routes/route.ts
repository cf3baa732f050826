import { integer, list, named, object, orNull, text, type Schema } from '../json-schema.ts'
import type { Scope } from '../key.ts'

/** Declarations by method and path, such as `GET /v1/streams/:stream`. */
export type Routes = Record<`GET /${string}`, Route & Decided> &
  Record<
    `${'POST' | 'PUT' | 'PATCH' | 'DELETE'} /${string}`,
    Route & Decided & Required<Pick<Route, 'repeat'>>
  >

/** A route that customers can call has to say whose data it shows. */
type Decided = { callers: 'everyone' | OwnCheck | readonly 'keys'[] } | { shows: 'own data' | 'own webhook' }

/**
 * Who sends a request:
 * - `keys`: the root key, and API keys without a tenant;
 * - `tenant keys`: keys that are bound to a tenant;
 * - `event tokens`, `portal tokens` and `run tokens`: browsers. Never let them create a key or a token, which could
 *   outlive theirs, or move a consumer that a program uses.
 */
export type Caller = 'keys' | 'tenant keys' | 'event tokens' | 'portal tokens' | 'run tokens'

/** Callers that have no key, and the check that the handler makes instead, before it does anything else. */
export type OwnCheck = 'signature of a ring' | 'secret of a source' | 'key or token of an agent'

/** An endpoint. Access checks, wakes and the OpenAPI document all follow from this. */
export interface Route {
  summary: string
  /**
   * The caller needs all of these. Scopes are independent: if a request causes or shows work of another scope, it
   * needs that scope, too. A webhook reads events, and so can anyone who has its secret or sees its log.
   */
  scopes: readonly Scope[]
  /** Who can call it; `everyone`: it is public. */
  callers: 'everyone' | OwnCheck | readonly Caller[]
  /**
   * Whose data it shows and changes. Default: everybody's, so no caller that is bound to a tenant gets in.
   * - `own data`: only the tenant's, for such a caller. The route sets `?tenant=`, and the handler takes the rest from
   *   `viewOf`;
   * - `own webhook`: the same, and the route checks that the webhook `:id` is the tenant's;
   * - `streams by prefix`: everybody's, but only of the streams in `?prefix=`, which the key's own prefix has to cover.
   */
  shows?: 'own data' | 'own webhook' | 'streams by prefix'
  /**
   * What may be due, or due earlier, after a successful request: the webhooks of one stream, the targets of queues,
   * or anything.
   */
  wakes: 'nothing' | 'stream' | 'queue targets' | 'all work'
  /**
   * What happens if the same request arrives again. Required for all methods but GET.
   * - `replays`: with an `Idempotency-Key`, it gets the first response. The handler takes its database from `dbOf`, and
   *   writes with `runOnce`. This is for every route that creates something with a new id or secret;
   * - `replays offsets`: the same, but with the keys of a stream, which the library and SQL use, too;
   * - `no effect`: it finds the state that it asks for, although its response may differ;
   * - `acts again`: it creates nothing, but sends, claims or moves something once more.
   */
  repeat?: 'replays' | 'replays offsets' | 'no effect' | 'acts again'
  /**
   * For `no effect` and `acts again`: with an `Idempotency-Key`, a repeat gets the first response, and the handler doesn't run. Set it
   * if a page changes something through the route: a repeat could do more, undo somebody's later change, or find nothing to do.
   */
  keepsResponse?: true
  /** Query parameters. Under `/v1`, all others are refused. */
  query?: Record<string, Schema>
  body?: Schema
  /** The body is optional. */
  optional?: boolean
  /** Status and body of successful responses; null: no body. */
  answers: Record<number, Schema | null>
  /** Other media types of the response or the body. */
  media?: { answer?: string; body?: string }
}

/** The two parts of a route's name. */
export function methodAndPath(name: string): [method: string, path: string] {
  return name.split(' ') as [string, string]
}

export const page = { cursor: text, limit: integer }
/** The query of the routes that a webhook's history records. */
export const byUser = { user: text }
export const ok = (schema: Schema): Route['answers'] => ({ 200: schema })
export const none: Route['answers'] = { 204: null }
export const oneOrMore = (name: string): Schema => ({ oneOf: [named(name), list(named(name))] })
export const pageOf = (member: string, items: Schema, next: Schema = text): Schema =>
  object({ [member]: list(items), next: orNull(next) })
