import { sql } from 'drizzle-orm'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { canShare } from '../../postgres/db/share-statement.ts'
import { messageIds, type IdentifiedEvent } from '../../webhooks/signing/message-id.ts'
import type { AppOptions } from './context.ts'

/** Gives the `webhook-id` of an event. Pass its real offset, not the one that a tenant sees. */
export type WebhookIds = (event: IdentifiedEvent) => string

/** The ids depend on the installation's id, which `millrace adopt` replaces while servers run. */
const knownMs = 10_000

const knownByApp = new WeakMap<AppOptions, { ids: WebhookIds | Promise<WebhookIds>; readAt: number }>()

/** One statement in ten seconds, however many requests ask. */
export async function webhookIds(options: AppOptions): Promise<WebhookIds> {
  const readAt = options.ports.clock.now()
  const known = knownByApp.get(options)
  if (known !== undefined && readAt - known.readAt < knownMs) return known.ids
  const reading = readIds(options.db)
  // one event wakes all followers of a stream at once
  if (canShare(options.db)) knownByApp.set(options, { ids: reading, readAt })
  try {
    const ids = await reading
    knownByApp.set(options, { ids, readAt })
    return ids
  } catch (error) {
    knownByApp.delete(options)
    throw error
  }
}

async function readIds(db: Db): Promise<WebhookIds> {
  const [row] = await runQuery<{ id: string; through: string }>(
    db,
    sql`select i.id::text as id, i.format_1_through::text as through from ${db.tables.installation} i`,
  )
  if (row === undefined)
    throw new MillraceError('NOT_MIGRATED', 'the installation row is missing: run `millrace migrate`')
  const [idOf, format1Through] = [messageIds(row.id), Number(row.through)]
  return (event) => idOf(event, format1Through)
}
