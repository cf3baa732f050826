import { setTimeout as delay } from 'node:timers/promises'
import type { StreamClient } from '../../client/streams.ts'
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { parsePublishBody } from '../../server/http/publish-body.ts'
import { connect } from '../connection.ts'
import { explainError } from '../explain-error.ts'
import { placeName, readEntries, type Place } from '../files/entries.ts'
import { openSource } from '../files/source.ts'
import type { Io } from '../io.ts'
import { toBatches, withLine, type Batch } from './batches.ts'
import { createProgress } from './progress.ts'

/** What {@link publishLines} takes. */
export interface LinesToPublish {
  stream: string
  /** `-`: stdin. */
  file: string
  fromLine: number
  /** How many events to leave out from that line on. */
  skip: number
  /** Each batch's key is made of this and the place of its first event. Default: a random one. */
  idempotencyKey?: string | undefined
}

/** What {@link publishLines} has done. */
export interface PublishedLines {
  events: number
  batches: number
  /** The first and the last offset; null when there was nothing to publish. */
  first: number | null
  last: number | null
}

/** Delays for a server that restarts; each is twice as long as the one before. */
const retryDelaysMs = [250, 500, 1000, 2000, 4000]

/**
 * Publishes a file batch by batch, with a progress bar on a terminal. Each batch has an idempotency key, so that it
 * can be sent again if its response got lost.
 *
 * @throws the error that stopped it; the message says which lines are stored and where to continue
 */
export async function publishLines(io: Io, what: LinesToPublish): Promise<PublishedLines> {
  const source = await openSource(io, what.file)
  const stream = connect(io).stream(what.stream)
  const keyBase = what.idempotencyKey ?? `cli-${crypto.randomUUID()}`
  const progress = createProgress(io, { name: what.stream, total: source.totalBytes })
  const done: PublishedLines = { events: 0, batches: 0, first: null, last: null }
  let next: Place = { line: what.fromLine, skip: what.skip }
  try {
    for await (const batch of toBatches(readEntries(source, what.fromLine), what.skip)) {
      next = batch.lines[0]!
      const offsets = await publishBatch(io, { stream, batch, keyBase, patient: done.batches > 0 })
      const end = batch.lines.at(-1)!
      next = end.next
      done.events += offsets.length
      done.batches += 1
      done.first ??= offsets[0] ?? null
      done.last = offsets.at(-1) ?? done.last
      progress.update({ done: end.end, events: done.events })
    }
    if (io.signal.aborted) throw new MillraceError('ABORTED', 'stopped')
    return done
  } catch (error) {
    throw stopped(error, { io, events: done.events, next, what })
  } finally {
    progress.clear()
  }
}

async function publishBatch(
  io: Io,
  {
    stream,
    batch,
    keyBase,
    patient,
  }: { stream: StreamClient; batch: Batch; keyBase: string; patient: boolean },
): Promise<number[]> {
  const { line, skip } = batch.lines[0]!
  const options = { idempotencyKey: `${keyBase}:${line}${skip === 0 ? '' : `.${skip}`}`, signal: io.signal }
  const texts = batch.lines.map(({ text }) => text)
  async function send(): Promise<{ offsets: number[] }> {
    if (!texts.some((text) => text.includes('\n'))) return stream.publishNdjson(texts.join('\n'), options)
    // NDJSON can't hold the line breaks of indented data
    const { events } = parsePublishBody(
      { mediaType: 'application/json', text: `[${texts.join(',')}]` },
      Infinity,
    )
    return stream.publishMany(events, options)
  }
  const delaysMs = patient ? [...retryDelaysMs] : []
  for (;;) {
    try {
      return (await send()).offsets
    } catch (error) {
      if (!isMillraceError(error)) throw error
      if (!error.retryable || delaysMs.length === 0) throw withLine(error, batch)
      await delay(delaysMs.shift(), undefined, { signal: io.signal }).catch(() => {})
    }
  }
}

/** Says in one line what stopped it, what is stored, and how to continue. */
function stopped(
  error: unknown,
  { io, events, next, what }: { io: Io; events: number; next: Place; what: LinesToPublish },
): unknown {
  // before the first batch, there is nothing to continue
  if (events === 0 && what.fromLine === 1) return error
  const unsure = isMillraceError(error) && (error.code === 'ABORTED' || error.retryable)
  const rest = unsure
    ? `those of the batch from ${placeName(next)} may be`
    : `nothing from ${placeName(next)} on is`
  return new Error(
    `${explainError(error, io)}; the ${events} events before ${placeName(next)} are published, ${rest}: continue with --from-line ${next.line}${next.skip === 0 ? '' : ` --skip ${next.skip}`}`,
    { cause: error },
  )
}
