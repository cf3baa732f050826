// For handlers that have several statements, or send a request, and so can't store a receipt in their own commit. The key is
// reserved before the handler runs, and gets the response afterwards. If the server dies in between, nobody knows what has
// happened, so a repeat is refused: the action happens at most once.
import { sql, type SQL } from 'drizzle-orm'
import { keyChangeBody } from '../../base/api/bodies.ts'
import type { Route } from '../../base/api/routes/route.ts'
import { forLog } from '../../base/errors/bare-error.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { mayHaveCommitted } from '../../postgres/db/may-have-committed.ts'
import type { Db } from '../../postgres/db/port.ts'
import { findReceipt, insertReceipt, replaceReceipt } from '../../postgres/db/receipts.ts'
import type { AppOptions } from './context.ts'
import { executionOf } from './execution-of.ts'
import { pathOf } from './path-below.ts'
import { problemResponse } from './problem.ts'
import { receiptKeyOf, type ReceiptKey, type RepeatOptions } from './repeats.ts'
import type { RouteContext } from './route-context.ts'

type Options = RepeatOptions & Pick<AppOptions, 'ports'>
type Handled = Response | { response: Response }

/** The `result` of a receipt. `unknown`: the handler has failed, but may have committed. */
type Stage = 'running' | 'unknown' | 'done'

interface KeptResponse {
  status: number
  /** JSON, or empty. */
  body: string
}

/** A request that has run for longer counts as lost. A test event can take half of this. */
const longestRunMs = 60_000
const longestPauseMs = 2_000

/**
 * Handles a request with an idempotency key, on a route with `keepsResponse`. Three more statements, or one for a repeat. A repeat
 * waits while the first request runs.
 *
 * @throws INVALID_INPUT, BODY_TOO_LARGE, IDEMPOTENCY_CONFLICT
 */
export async function keepResponse<Result extends Handled>(
  c: RouteContext,
  route: Route,
  options: Options,
  handle: () => Promise<Result>,
): Promise<Result | Response> {
  const { signal } = c.req.raw
  // a client that sends one key with all its requests can still create something, and then act on it
  const key = await receiptKeyOf(c, options, [c.req.method, pathOf(c.req.raw)])
  // the repeat needs the real outcome, so the handler goes on when its caller has left
  c.req.raw = new Request(c.req.raw, { signal: null })
  for (let pauseMs = 25; !signal.aborted; pauseMs = Math.min(2 * pauseMs, longestPauseMs)) {
    const receipt = await findReceipt(options.db, key.id)
    if (receipt === undefined) {
      const first = runFirst(key, await tenantOf(c, route, options.db), options, handle)
      executionOf(c.hono)?.waitUntil(first.catch(() => {}))
      const result = await first
      if (result !== undefined) return result
    } else {
      const kept = await key.open(receipt.sealed)
      if (receipt.result === 'done') return replay(kept as KeptResponse)
      if (receipt.result === 'unknown' || receipt.ageMs > longestRunMs) break
    }
    await sleep(options.ports.clock, pauseMs, signal)
  }
  return route.repeat === 'no effect' && !signal.aborted ? handle() : unknownOutcome()
}

/** Returns undefined if a concurrent request has reserved the key. A request that fails frees it, unless it may have committed. */
async function runFirst<Result extends Handled>(
  key: ReceiptKey,
  tenant: SQL,
  { db, ports }: Options,
  handle: () => Promise<Result>,
): Promise<Result | undefined> {
  const sealed = await key.seal(null)
  // the caller must get the handler's outcome, also if it can't be stored
  const settle = (next: { result: Stage; sealed: string } | null): Promise<void> =>
    replaceReceipt(db, key.id, sealed, next).catch((error: unknown) =>
      ports.log.warn(
        { err: forLog(error) },
        'The outcome of a request with an Idempotency-Key was not stored',
      ),
    )
  let hasBegun = false
  try {
    hasBegun = await insertReceipt(db, key.id, { result: 'running', sealed }, tenant)
    if (!hasBegun) return undefined
    const result = await handle()
    const response = 'response' in result ? result.response : (result as Response)
    const kept: KeptResponse = { status: response.status, body: await response.clone().text() }
    await settle(response.ok ? { result: 'done', sealed: await key.seal(kept) } : null)
    return result
  } catch (error) {
    await settle(hasBegun && mayHaveCommitted(error) ? { result: 'unknown', sealed } : null)
    throw error
  }
}

/** An SQL expression for the tenant with which the receipt is erased, because the response can have its data. */
async function tenantOf({ caller, req }: RouteContext, { shows, body }: Route, { tables }: Db): Promise<SQL> {
  // the receipt of a tenant's erasure has to outlast it, and only has counts
  const named = caller.grant.tenant?.name ?? (req.method === 'DELETE' ? undefined : req.param('tenant'))
  const id = req.param('id') ?? ''
  if (named !== undefined) return sql`${named}::text`
  if (shows === 'own webhook')
    return sql`(select w.tenant from ${tables.webhooks} w where w.id = ${id}::text)`
  if (req.param('queue') !== undefined && /^\d{1,16}$/.test(id))
    return sql`(select nullif(m.tenant, ''::text) from ${tables.messages} m where m.id = ${id}::bigint)`
  if (body === keyChangeBody) return sql`(select k.tenant from ${tables.apiKeys} k where k.id = ${id}::text)`
  // a source names it in the body, which the handler checks
  const given =
    req.method === 'PUT'
      ? await req.raw
          .clone()
          .json()
          .catch(() => null)
      : null
  const { tenant } = (given ?? {}) as { tenant?: unknown }
  const fitsIndex = typeof tenant === 'string' && tenant.length <= 512 && !tenant.includes('\0')
  return sql`${fitsIndex ? tenant : null}::text`
}

function replay({ status, body }: KeptResponse): Response {
  const headers = {
    'idempotent-replayed': 'true',
    ...(body !== '' && { 'content-type': 'application/json' }),
  }
  return new Response(body || null, { status, headers })
}

/** Not thrown, because a customer would only get the title of the error. */
function unknownOutcome(): Response {
  const problem =
    'the first request with this Idempotency-Key was interrupted, or is still running: check whether it has worked, and otherwise send it with a new key'
  return problemResponse(new MillraceError('CONFLICT', problem, { details: { field: 'Idempotency-Key' } }))
}
