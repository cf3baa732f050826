import { isMillraceError, MillraceError, tooLarge } from '../../base/errors/millrace-error.ts'
import { readUpTo } from '../../base/json/read-up-to.ts'

/** The most that a compressed byte can become. */
export const maxRatio = 1032
/** Workerd inflates whatever it is given at once. */
const sliceBytes = 2048

type Compression = 'gzip' | 'deflate'

/**
 * Undefined: the body isn't compressed. Its first bytes decide, because a proxy or a framework may have inflated it and
 * left the header, or the other way round.
 */
export function compressionOf(
  [first = 0, second = 0]: Uint8Array,
  headers: Headers,
): Compression | undefined {
  if (first === 0x1f && second === 0x8b) return 'gzip'
  // a form can begin with the same two bytes
  const isZlib = (first & 0x0f) === 8 && (first * 256 + second) % 31 === 0
  return isZlib && /deflate/i.test(headers.get('content-encoding') ?? '') ? 'deflate' : undefined
}

/** Stops as soon as the result is over the limit. @throws BODY_TOO_LARGE, UNSUPPORTED_MEDIA_TYPE */
export async function inflate(
  body: Uint8Array,
  compression: Compression,
  maxBytes: number,
): Promise<Uint8Array> {
  const { readable, writable } = new DecompressionStream(compression)
  const [reader, writer] = [readable.getReader(), writable.getWriter()]
  let isOver = false
  async function write(): Promise<void> {
    for (let at = 0; at < body.length && !isOver; at += sliceBytes)
      await writer.write(body.slice(at, at + sliceBytes))
    if (!isOver) await writer.close()
  }
  // a failed write also fails the read
  write().catch(() => {})
  try {
    const inflated = await readUpTo(reader, maxBytes)
    if (inflated === undefined) throw tooLarge('the inflated body', maxBytes)
    return inflated
  } catch (cause) {
    isOver = true
    reader.cancel().catch(() => {})
    if (isMillraceError(cause)) throw cause
    throw new MillraceError('UNSUPPORTED_MEDIA_TYPE', `the body is not valid ${compression}`, { cause })
  }
}

/** The error for a body that is still compressed, in a way that not all runtimes can read. */
export function unreadableEncoding(headers: Headers, body: Uint8Array): MillraceError | undefined {
  const [encoding] = /\b(?:br|zstd|compress|deflate)\b/i.exec(headers.get('content-encoding') ?? '') ?? []
  if (encoding === undefined) return undefined
  // a proxy may have inflated it, and left the header
  const start = new TextDecoder().decode(body.subarray(0, 256), { stream: true })
  if (!Array.from(start).some((one) => one < '\t' || one === '\uFFFD')) return undefined
  return new MillraceError(
    'UNSUPPORTED_MEDIA_TYPE',
    `the body's encoding is ${encoding}: send it with gzip, or uncompressed`,
  )
}
