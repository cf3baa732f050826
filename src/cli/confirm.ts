import type { Io } from './io.ts'
import { printable } from './printable.ts'
import { usageError } from './usage-error.ts'

/**
 * Asks to type a word before something is deleted for good. Commands that use this have a flag `--yes` that skips it.
 *
 * @throws a usage error if the answer is another word, or if nobody can answer
 */
export async function confirm(io: Io, warning: string, word: string): Promise<void> {
  if (!io.stdin.isTTY) throw usageError(`${warning} If you are sure, add --yes.`)
  const answer = await ask(io, `${warning}\nTo confirm, type ${printable(word)}: `)
  if (answer !== printable(word).trim() && answer !== word)
    throw usageError('That is something else, so nothing was deleted.')
}

/** Asks a question at the terminal, and returns the line that is typed. */
export async function ask({ stdin, stderr }: Io, question: string): Promise<string> {
  stderr.write(question)
  const decoder = new TextDecoder()
  let answer = ''
  for await (const chunk of stdin) {
    answer += decoder.decode(chunk, { stream: true })
    if (answer.includes('\n')) break
  }
  return answer.trim()
}
