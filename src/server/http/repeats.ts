import type { Db } from '../../postgres/db/port.ts'
import { findReceipt } from '../../postgres/db/receipts.ts'
import { forRequest, type KeyedRequest } from '../../postgres/db/run-once.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertLabel } from '../../base/names/labels.ts'
import { createSealer, type Sealer } from '../../webhooks/sealing/seal.ts'
import { dataBodyBytes, readBytes } from './body.ts'
import type { AppOptions } from './context.ts'
import type { RouteContext } from './route-context.ts'

/** What routes that replay need from the app. */
export type RepeatOptions = Pick<AppOptions, 'db' | 'rootKey'>

const field = 'Idempotency-Key'

/** The database for the handler of a route that replays. On it, `runOnce` follows the request's key. */
export function dbOf(c: RouteContext, db: Db): Db {
  return c.keyedDb ?? db
}

/**
 * Handles a request with an idempotency key. One more statement, before those of the handler.
 *
 * @throws INVALID_INPUT, BODY_TOO_LARGE, IDEMPOTENCY_CONFLICT
 */
export async function handleOnce<Result extends Response | { response: Response }>(
  c: RouteContext,
  options: RepeatOptions,
  handle: () => Promise<Result>,
): Promise<Result> {
  const request = await keyedRequestOf(c, options)
  await request.findFirst()
  c.keyedDb = forRequest(options.db, request)
  const result = await handle()
  const response = 'response' in result ? result.response : (result as Response)
  if (request.first) response.headers.set('idempotent-replayed', 'true')
  return result
}

async function keyedRequestOf(c: RouteContext, options: RepeatOptions): Promise<KeyedRequest> {
  const { id, seal, open } = await receiptKeyOf(c, options)
  const request: KeyedRequest = {
    id,
    seal,
    async findFirst() {
      const receipt = await findReceipt(options.db, id)
      if (receipt === undefined) return
      request.first = { row: JSON.parse(receipt.result), made: await open(receipt.sealed) }
    },
  }
  return request
}

/** Identifies the receipt of a request, and encrypts what it stores. */
export interface ReceiptKey extends Pick<KeyedRequest, 'id' | 'seal'> {
  /** @throws IDEMPOTENCY_CONFLICT if another request has sealed it */
  open(sealed: string): Promise<unknown>
}

/**
 * @param scope where the key counts. Default: on all routes
 * @throws INVALID_INPUT, BODY_TOO_LARGE
 */
export async function receiptKeyOf(
  c: RouteContext,
  options: RepeatOptions,
  scope: string[] = [],
): Promise<ReceiptKey> {
  const key = c.req.header(field)
  assertLabel(key, field, 256)
  const { grant, subject } = c.caller
  // a login never gets a response that was made for the root key, or for other scopes
  const name = JSON.stringify([grant.isAppLogin ? grant.scopes : subject, key, ...scope])
  const content = await contentHashOf(c)
  // every installation has a root key, and neither it nor the idempotency key is in the database
  const sealer = await createSealer({ current: `millrace-receipt:${name}${options.rootKey}` })
  return {
    id: await sha256Hex(name),
    seal: (made) => sealer.seal(JSON.stringify({ made }), content),
    open: (sealed) => unseal(sealer, sealed, content),
  }
}

/** Reads the body, and leaves a copy for the handler, which applies its own limit. */
async function contentHashOf({ req, hono }: RouteContext): Promise<string> {
  const { url, method, headers, signal } = req.raw
  const body = await readBytes(req.raw, dataBodyBytes)
  req.raw = new Request(url, { method, headers, signal, body: body.length > 0 ? (body as BodyInit) : null })
  return sha256Hex(
    JSON.stringify([method, hono.req.path, new URL(url).search]) + new TextDecoder().decode(body),
  )
}

/** The hash of the request is only stored as part of the encryption, because a body can contain a weak password. */
async function unseal(sealer: Sealer, sealed: string, content: string): Promise<unknown> {
  try {
    return JSON.parse(await sealer.open(sealed, content)).made
  } catch {
    const how = sealer.isStale(sealed) ? 'before the root key changed' : 'with another URL or body'
    throw new MillraceError('IDEMPOTENCY_CONFLICT', `this ${field} was already used ${how}`, {
      details: { field },
    })
  }
}
