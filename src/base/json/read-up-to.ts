import { joinBytes } from './join-bytes.ts'

/** Reads a stream to its end; undefined as soon as it is over the limit. The caller decides what happens to the rest. */
export async function readUpTo(
  reader: ReadableStreamDefaultReader<Uint8Array>,
  maxBytes: number,
): Promise<Uint8Array | undefined> {
  const parts: Uint8Array[] = []
  for (let size = 0; size <= maxBytes;) {
    const { done, value } = await reader.read()
    if (done) return joinBytes(parts, size)
    parts.push(value)
    size += value.length
  }
  return undefined
}
