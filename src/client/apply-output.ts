import type { OutputChunk, OutputPart } from '../base/api/output.ts'

/**
 * Keeps a list of a run's chunks up to date: adds a chunk, or removes those that a restart withdraws. Returns whether
 * the list has changed.
 *
 * @param chunks your list, which is changed in place.
 * @param part a part from `job.output` or `job.readOutput`.
 * @example
 * const chunks: OutputChunk[] = []
 * parts.forEach((part) => applyOutput(chunks, part))
 */
export function applyOutput<Value>(chunks: OutputChunk<Value>[], part: OutputPart<Value>): boolean {
  const { length } = chunks
  if (part.type === 'chunk') chunks.push(part)
  else {
    const all = chunks.splice(0)
    for (const chunk of all) if (chunk.step !== part.step || chunk.position < part.from) chunks.push(chunk)
  }
  return chunks.length !== length
}
