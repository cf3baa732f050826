import { sql } from 'drizzle-orm'
import { bigintArray, textArray } from '../../postgres/db/array-literal.ts'
import { toNumbers } from '../../postgres/db/decode.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { describeSafely, describeWithCauses, loggable } from '../../base/errors/describe-error.ts'
import { storable } from '../../base/errors/text.ts'
import { withEscapes } from '../../postgres/db/with-escapes.ts'
import type { ClaimedMessage } from '../queues/message.ts'

/** The header of a dead letter that describes its failure. */
export const failureHeader = 'failure'

/** The content of a dead letter's `failure` header, as JSON. */
export interface BusFailure {
  /** The dead letter's reason, cut to 2048 characters. */
  reason: string
  /** The queue it died in. */
  queue: string
  /** How often it was delivered, including the last time. */
  attempts: number
  /** When it failed, by the clock of the process: ISO 8601. */
  failedAt: string
}

/** Long enough for a person, short enough for a header. */
const maxReasonLength = 2048

/**
 * Describes an error in one line. For the bus's own error, which only says that handlers failed, it describes
 * theirs. Never throws.
 */
export function describeFailure(error: unknown): string {
  return describeSafely(() => {
    const { rejections } = (error ?? {}) as { rejections?: unknown }
    if (Array.isArray(rejections) && rejections.length > 0) return rejections.map(describeFailure).join('; ')
    return describeWithCauses(error, { withName: true })
  })
}

/**
 * An error that the bus can serialize, for a middleware to throw. If serializing throws, the bus forgets the
 * message, whose lease would then be extended for up to `maxHandlingMs`. So an error that can't be read is replaced
 * by a plain one.
 */
export function serializable(error: unknown): unknown {
  if (loggable(error) !== error) return new Error(describeFailure(error))
  const { rejections } = (error ?? {}) as { rejections?: unknown }
  const whole =
    !Array.isArray(rejections) || rejections.every((rejection) => loggable(rejection) === rejection)
  return whole ? error : new Error(describeFailure(error))
}

/** Parameters of {@link buryMessage}. */
export interface Burial extends TxOption {
  reason: string
  /** For the header. */
  now: Date
}

/**
 * Moves a message to the dead letters, with the failure in its headers. One statement, which checks the lease: if
 * that was lost, nothing changes, and the result is false (Q1).
 */
export function buryMessage(
  db: Db,
  queue: string,
  message: ClaimedMessage,
  burial: Burial,
): Promise<boolean> {
  const reason = storable(burial.reason.slice(0, maxReasonLength))
  return withEscapes((escape) => bury(db, queue, message, { ...burial, reason: escape.text(reason) }))
}

async function bury(db: Db, queue: string, message: ClaimedMessage, burial: Burial): Promise<boolean> {
  const on = executorFor(db, burial)
  const { reason } = burial
  const failure: BusFailure = {
    reason,
    queue,
    attempts: message.attempt,
    failedAt: burial.now.toISOString(),
  }
  const headers = JSON.stringify({ ...message.headers, [failureHeader]: JSON.stringify(failure) })
  const { messages } = on.tables
  // the update must come first: the function is called with its row, and moves the row as it is then
  const [row] = await runQuery<{ held: unknown }>(
    on,
    sql`with marked as (
        update ${messages} set headers = ${headers}::json
          where id = ${message.id}::bigint and lease_token = ${message.lease}::uuid
          returning id, lease_token
      )
      select ${qualified(on, 'fail_messages')}(${queue}::text, ${bigintArray([message.id])},
        array[m.lease_token], ${textArray([reason])}) as held
      from marked m`,
  )
  return row !== undefined && toNumbers(row.held).length > 0
}

/**
 * The failure of a dead letter, from its headers; undefined if its lease expired, so that no worker could say why.
 */
export function failureOf(headers: Record<string, string> | null): BusFailure | undefined {
  const text = headers?.[failureHeader]
  return text === undefined ? undefined : (JSON.parse(text) as BusFailure)
}
