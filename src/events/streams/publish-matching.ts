import { isHttpBatch } from '../../postgres/db/batch.ts'
import { soon } from '../../postgres/db/share-statement.ts'
import { isCatalogueOutdated } from '../../postgres/db/translate-error.ts'
import { executorFor, type Db } from '../../postgres/db/port.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { findMismatches, knownCatalogue, loadCatalogue, type Mismatch } from '../event-types/catalogue.ts'
import type { Log } from '../../base/ports/ports.ts'
import type { Published, PublishOptions } from './append-events.ts'
import type { NewEvent } from './event.ts'

/** No stream has this version, so nothing new is stored with it. */
const noVersion = 'none'

const checked = Symbol('checked')

/** Marks a publish whose events have passed the app's own schemas, which are more exact than the catalogue's. */
export function alreadyChecked(options?: PublishOptions): PublishOptions {
  return Object.assign({ [checked]: true }, options)
}

/**
 * Publishes events after checking them against the schemas of their types. This process may have outdated types, so
 * it passes their version to the database. If that is outdated, nothing is stored, and the process loads the new
 * types and starts again. So changes apply to all processes at once, and streams without types need no extra
 * statement.
 *
 * @param publish stores the events if the version is current; returns null if it isn't
 * @throws EVENT_INVALID
 */
export async function publishMatching(
  db: Db,
  stream: string,
  { events, options, log }: { events: readonly NewEvent[]; options: PublishOptions; log: Log | null },
  publish: (version: string | null) => Promise<Published | null>,
): Promise<Published> {
  if (checked in Object(options)) return (await publish(null))!
  const isInBatch = options.tx && isHttpBatch(options.tx)
  // a batch over HTTP gets no answer before it commits; everywhere else, types from the same transaction count
  const on = isInBatch ? db : executorFor(db, options)
  for (let catalogue = knownCatalogue(db, stream); ;) {
    const checking = findMismatches(catalogue, events)
    let found = checking.next()
    // a batch keeps its statements in the order in which they come, so it can't wait
    for (; !found.done; found = checking.next()) if (!isInBatch) await new Promise<void>(soon)
    const mismatches = found.value
    const refused = mismatches.find(({ onMismatch }) => onMismatch === 'refuse')
    // a repeated publish returns the first result, even if the schema has changed since
    const mayRepeat = options.idempotencyKey !== undefined && options.tx === undefined
    if (refused === undefined || mayRepeat) {
      const published = await publish(refused === undefined ? catalogue.version : noVersion).catch(
        async (error: unknown) => {
          if (isCatalogueOutdated(error)) await loadCatalogue(db, stream)
          throw error
        },
      )
      if (published !== null) {
        if (refused === undefined) report(log, stream, mismatches)
        return published
      }
    }
    const current = await loadCatalogue(db, stream, on)
    if (refused !== undefined && current.version === catalogue.version) throw eventInvalid(refused)
    catalogue = current
  }
}

export function eventInvalid({ type, index, path, problem }: Omit<Mismatch, 'onMismatch'>): MillraceError {
  const place = path === '' ? 'data' : `data at ${path}`
  return new MillraceError('EVENT_INVALID', `event ${index}, "${type}": the ${place} ${problem}`, {
    details: { index, eventType: type, path },
  })
}

function report(log: Log | null, stream: string, [first, ...more]: readonly Mismatch[]): void {
  if (first === undefined) return
  const { type, path, problem } = first
  log?.warn({ stream, type, path, problem, more: more.length }, 'An event breaks the schema of its type')
}
