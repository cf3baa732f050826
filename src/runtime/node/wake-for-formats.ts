import { sql } from 'drizzle-orm'
import { arrayLiteral } from '../../postgres/db/array-literal.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { ringFor } from '../doorbell/ring-app.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { anyWebhook, recurFor, type RecurringTask } from './recurring.ts'

/** The options of {@link wakeForFormats}. */
export interface FormatWakesSetup extends Pick<RecurringTask, 'notifier' | 'poll' | 'signal'> {
  db: Db
  ports: Ports
  /** Signs the requests that wake an app. */
  rootKey: string | null
  /** The formats that this process has. Default: none. */
  formatKeys?: readonly string[] | undefined
}

/** The result of drizzle/functions/webhooks/wake_for_formats.sql. */
interface Found {
  /** The streams with a format that this process lacks, and whose app has an address. */
  streamIds: number[]
  /** The apps to wake now. */
  urls: string[]
  nextDueInMs: number | null
}

/** Under load, this many milliseconds of writes share a look. */
const restMs = 250

/** Wakes the apps whose webhooks have work that this process lacks the format for (W11), until the signal aborts. */
export function wakeForFormats(setup: FormatWakesSetup): Promise<void> {
  return recurFor({ ...setup, name: 'waking apps for webhooks', restMs }, async () => {
    const found = await findWork(setup)
    if (found === null) return { nextDueInMs: null, active: false, subjects: [] }
    await Promise.all(found.urls.map((url) => ringFor('Webhooks', url, setup.rootKey, setup.ports)))
    const subjects = [anyWebhook, ...found.streamIds.map((id) => `s${id}`)]
    return { nextDueInMs: found.nextDueInMs, active: false, subjects }
  })
}

/** Null: there is no app to wake. */
async function findWork({ db, formatKeys = [] }: FormatWakesSetup): Promise<Found | null> {
  const [row] = await runQuery<{ found: string | null }>(
    db,
    sql`select ${qualified(db, 'wake_for_formats')}(${arrayLiteral(formatKeys)}::text::text[]) as found
      where ${belongsToEnvironment(db)}`,
  )
  return JSON.parse(row?.found ?? 'null') as Found | null
}
