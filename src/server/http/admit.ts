import type { Context, Hono } from 'hono'
import type { Grant } from '../../admin/keys/api-key.ts'
import type { MillraceError } from '../../base/errors/millrace-error.ts'
import { createGate, type Gate, type GateOptions } from './auth.ts'
import type { WatchKey } from './key-watch.ts'
import type { Places } from './places.ts'
import { problemResponse } from './problem.ts'
import { shownError } from './tenant-view.ts'

/** A caller that a gate has let in. */
export interface Admitted {
  gate: Gate
  grant: Grant
  /** Whose request it is: `root`, the hash of the API key, or the token. */
  subject: string
  places: Places
  watchKey: WatchKey
}

const gates = new WeakMap<object, Gate>()
const callers = new WeakMap<object, Admitted>()

/**
 * The one gate of an app, so that all its routes notice a revoked key together.
 *
 * @throws INVALID_SETTING like `createGate`
 */
export function gateOf(app: Pick<Hono, 'fetch'>, options: GateOptions): Gate {
  if (!gates.has(app)) gates.set(app, createGate(options))
  return gates.get(app)!
}

/**
 * Asks the gate who sends a request, once. Returns the caller, or the refusal.
 *
 * @throws FORBIDDEN if a page on another origin uses a session or the app's login
 */
export async function admit(c: Context, gate: Gate): Promise<Admitted | Response> {
  const known = callers.get(c)
  if (known?.gate === gate) return known
  const found = await gate.check(c)
  if ('grant' in found) callers.set(c, found)
  return found
}

/** The response for an error, without what the request's caller must not learn. */
export function problemFor(hono: object, error: MillraceError): Response {
  const caller = callers.get(hono)
  return problemResponse(caller === undefined ? error : shownError(caller.grant, error))
}
