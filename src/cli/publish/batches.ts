import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { objectSlices } from '../../base/json/slices.ts'
import { capitalsHint, checkJson } from '../check-json.ts'
import { toEvents } from '../files/conversions.ts'
import { placeName, type Entry } from '../files/entries.ts'
import { jsonLine } from '../printable.ts'

/** Events that are published together. */
export interface Batch {
  lines: Entry[]
  bytes: number
}

const maxEvents = 500
/** Below the server's limit of 1 MiB. A single longer line is sent alone, and the server decides. */
const maxBytes = 900 * 1024

/**
 * Groups entries into batches. It checks that each is an event before sending any of its batch.
 *
 * @param skip how many entries to leave out at the start
 * @throws INVALID_JSON, JSON_TOO_DEEP, INVALID_INPUT; the message names the line
 */
export async function* toBatches(
  entries: AsyncIterable<Entry>,
  skip: number,
): AsyncGenerator<Batch, void, undefined> {
  let batch: Batch = { lines: [], bytes: 0 }
  let read = 0
  for await (const entry of entries) {
    if (++read <= skip) continue
    const line = { ...entry, text: eventText(entry) }
    const bytes = Buffer.byteLength(line.text) + 1
    if (batch.lines.length > 0 && batch.bytes + bytes > maxBytes) {
      yield batch
      batch = { lines: [], bytes: 0 }
    }
    batch.lines.push(line)
    batch.bytes += bytes
    if (batch.lines.length === maxEvents) {
      yield batch
      batch = { lines: [], bytes: 0 }
    }
  }
  if (batch.lines.length > 0) yield batch
}

/** The server checks the rest, and names the event's position in the batch. */
function eventText(entry: Entry): string {
  const name = placeName(entry)
  const event = checkJson(entry.text, name, 1)
  if (!isObject(event) || !('type' in event && 'data' in event))
    throw invalidInput(
      name,
      `must be an event: {"type":…,"data":…}${capitalsHint(event, ['type', 'data'])}${toEvents(event)}`,
    )
  return 'offset' in event ? fromTail(objectSlices(entry.text, name), event.dataText) : entry.text
}

/** An event that `tail --json` has printed. Its `dataText` only counts if `data` wasn't edited since. */
function fromTail(members: Map<string, string>, dataText: unknown): string {
  if (typeof dataText === 'string' && jsonLine(dataText) === members.get('data'))
    members.set('data', dataText)
  for (const name of ['offset', 'publishedAt', 'webhookId', 'dataText']) members.delete(name)
  return `{${Array.from(members, ([name, text]) => `${JSON.stringify(name)}:${text}`).join(',')}}`
}

/** An error from the server, with the line in the file instead of the position in the batch. */
export function withLine(error: MillraceError, batch: Batch): MillraceError {
  const isMismatch = error.code === 'EVENT_INVALID'
  const field = isMismatch ? `event ${error.details.index},` : String(error.details.field ?? '')
  const place = (isMismatch ? /event (\d+),/ : /^\[(\d+)\]\.?/).exec(field)
  const line = place === null ? batch.lines.length === 1 && batch.lines[0] : batch.lines[Number(place[1])]
  if (!line || field === '') return error
  const words = place === null ? error.message : error.message.replace(place[0], '').trim()
  return new MillraceError(error.code, `${placeName(line)}: ${words}`, { details: { line: line.line } })
}
