import { mayWrite } from './may-write.ts'

const command =
  /^\s*(?:(savepoint)|(?:(release)|rollback\s+(?:(?:work|transaction)\s+)?to)(?:\s+savepoint)?)\s+"?([^\s";]+)/i

/** Whether a statement begins, releases or rolls back a savepoint. */
export function isSavepointCommand(text: unknown): boolean {
  return typeof text === 'string' && command.test(text)
}

interface Savepoint {
  name: string
  isAnswered: boolean
  /** How many writes of other branches its rollback may undo. */
  neighbours: number
}

/**
 * Follows the savepoints that an app writes in SQL. They have no function whose statements we could tell from others, so they
 * can't take turns. But a branch awaits its SAVEPOINT, so whatever is sent before the answer comes from another branch.
 */
export class SqlSavepoints {
  readonly #open: Savepoint[] = []

  /** Whether a statement rolls back what another branch has written. */
  undoesNeighbour(text: unknown): boolean {
    const { verb, name } = read(text)
    if (verb !== 'rollback') return false
    const target = this.#open.findLast((one) => one.name === name)
    // if even the rollback doesn't wait for the answer, it is all one pipeline
    return target !== undefined && target.isAnswered && target.neighbours > 0
  }

  /** Notes a statement that has been sent. */
  note(text: unknown, answer: Promise<unknown>): void {
    const last = this.#open.at(-1)
    const hasNeighbours = last?.isAnswered === false && mayWrite(text)
    if (hasNeighbours) {
      last.neighbours++
      // a statement that fails has nothing to lose
      answer.catch(() => last.neighbours--)
    }
    const { verb, name } = read(text)
    if (verb === 'savepoint') {
      const begun = { name, neighbours: Number(hasNeighbours), isAnswered: false }
      this.#open.push(begun)
      const onAnswer = (): void => void (begun.isAnswered = true)
      answer.then(onAnswer, onAnswer)
    } else if (verb !== undefined) {
      const at = this.#open.findLastIndex((one) => one.name === name)
      if (at >= 0) this.#open.length = verb === 'release' ? at : at + 1
    }
  }
}

function read(text: unknown): { verb?: 'savepoint' | 'release' | 'rollback'; name: string } {
  const found = typeof text === 'string' ? command.exec(text) : null
  if (found === null) return { name: '' }
  return { verb: found[1] ? 'savepoint' : found[2] ? 'release' : 'rollback', name: found[3]!.toLowerCase() }
}
