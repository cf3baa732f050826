import { open } from 'node:fs/promises'
import { MillraceError, tooLarge } from '../../base/errors/millrace-error.ts'
import { assertText, decodeText, encodingOf } from '../../runtime/node/text-file.ts'
import type { Io } from '../io.ts'
import { fromWorkbook } from './conversions.ts'

/** A file or stdin, as UTF-8. */
export interface Source {
  chunks: AsyncIterable<Uint8Array>
  /** Null: unknown. */
  totalBytes: number | null
}

/** No server stores a longer JSON value, so reading stops there. */
export const maxValueBytes = 4 * 1024 * 1024

/**
 * Opens a file, or stdin for `-`.
 *
 * @throws BAD_REQUEST if it can't be read, or is not text
 */
export async function openSource(io: Io, file: string): Promise<Source> {
  const name = file === '-' ? 'stdin' : file
  const opened = file === '-' ? { chunks: io.stdin, totalBytes: null } : await openFile(file)
  const [start, { chunks, totalBytes }] = await peek(opened, ({ length }) => length >= 2)
  const encoding = encodingOf(start)
  async function* asUtf8(): Source['chunks'] {
    const decoder = new TextDecoder(encoding, { fatal: true })
    try {
      for await (const chunk of chunks) {
        // the first 16 bytes of a workbook or an archive have a zero
        assertText(decodeText(start.subarray(0, 16)), name, fromWorkbook)
        yield encoding === 'utf-8' ? chunk : Buffer.from(decoder.decode(chunk, { stream: true }))
      }
      decoder.decode()
    } catch (error) {
      if (!(error instanceof TypeError)) throw error
      throw new MillraceError('BAD_REQUEST', `${name} is not valid UTF-16`, { cause: error })
    }
    // Ctrl-C ends stdin, which must not look like the end of the file
    if (io.signal.aborted) throw new MillraceError('ABORTED', 'stopped')
  }
  // positions count bytes of UTF-8
  return { chunks: asUtf8(), totalBytes: encoding === 'utf-8' ? totalBytes : null }
}

async function openFile(file: string): Promise<Source> {
  const handle = await open(file).catch((error: NodeJS.ErrnoException) => {
    const problem = error.code === 'ENOENT' ? 'there is no such file' : error.code
    throw new MillraceError('BAD_REQUEST', `${file} cannot be read: ${problem}`, { cause: error })
  })
  const found = await handle.stat()
  if (!found.isDirectory())
    return { chunks: handle.createReadStream(), totalBytes: found.isFile() ? found.size : null }
  await handle.close()
  throw new MillraceError('BAD_REQUEST', `${file} is a folder`)
}

/**
 * All of a file as text, or of stdin for `-`.
 *
 * @throws BAD_REQUEST if it can't be read, or is not UTF-8; BODY_TOO_LARGE
 */
export async function readText(io: Io, file: string): Promise<string> {
  const name = file === '-' ? 'stdin' : file
  const parts: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of (await openSource(io, file)).chunks) {
    bytes += chunk.length
    if (bytes > maxValueBytes) throw tooLarge(name, maxValueBytes)
    parts.push(chunk)
  }
  return decodeUtf8(parts, name)
}

const decoder = new TextDecoder('utf-8', { fatal: true })

/** @throws BAD_REQUEST, which calls the text `name` */
export function decodeUtf8(parts: Uint8Array[], name: string): string {
  try {
    return decoder.decode(Buffer.concat(parts))
  } catch {
    throw new MillraceError('BAD_REQUEST', `${name} is not valid UTF-8`)
  }
}

/** Reads the start of a source, up to {@link maxValueBytes}, and returns a source that still has it. */
export async function peek(
  { chunks, totalBytes }: Source,
  isEnough: (start: Buffer) => boolean,
): Promise<[start: Buffer, source: Source]> {
  const rest = chunks[Symbol.asyncIterator]()
  let start = Buffer.of()
  while (!isEnough(start) && start.length <= maxValueBytes) {
    const { done, value } = await rest.next()
    if (done) break
    start = Buffer.concat([start, value])
  }
  async function* again(): Source['chunks'] {
    try {
      yield start
      yield* { [Symbol.asyncIterator]: () => rest }
    } finally {
      await rest.return?.()
    }
  }
  return [start, { chunks: again(), totalBytes }]
}
