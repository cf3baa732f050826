import { sql } from 'drizzle-orm'
import { executorFor, type Executor, type TxOption } from '../db/port.ts'
import { runQuery } from '../db/run.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { isLongerThan } from '../../base/errors/text.ts'
import { assertChannelName } from './channel-name.ts'

/** Postgres rejects payloads of 8000 bytes or more (BLCKSZ - NAMEDATALEN - 128). */
export const maxPayloadBytes = 7999

/**
 * Sends a notification to everyone who listens to a user channel, in any program. Inside a transaction (`{ tx }`),
 * it is delivered if and only if that commits, and identical notifications of one transaction arrive as one.
 * Notifications aren't stored: anyone who isn't listening now never gets them.
 *
 * @param channel 1 to 63 bytes
 * @param payload at most 7999 bytes of text, checked before the round trip. Can be empty.
 * @throws INVALID_NAME, PAYLOAD_TOO_LARGE, INVALID_INPUT
 */
export async function notify(
  db: Executor,
  channel: string,
  payload: string,
  options: TxOption = {},
): Promise<void> {
  assertChannelName(channel, db.schema)
  assertPayload(payload)
  await runQuery(
    executorFor(db, options),
    sql`select pg_catalog.pg_notify(${channel}::text, ${payload}::text)`,
  )
}

function assertPayload(payload: string): void {
  if (typeof payload !== 'string') throw invalidInput('payload', 'must be a string')
  if (isLongerThan(payload, maxPayloadBytes)) {
    throw new MillraceError('PAYLOAD_TOO_LARGE', `a notification can have up to ${maxPayloadBytes} bytes`, {
      details: { field: 'payload', limit: maxPayloadBytes },
    })
  }
  if (payload.includes('\0')) throw invalidInput('payload', 'must not contain a NUL')
  if (!payload.isWellFormed()) throw invalidInput('payload', 'must be well-formed Unicode')
}
