import { isRefusal } from '../errors/is-refusal.ts'

/** Does a limited piece of some work, and returns whether more is left. */
export type Turn = () => Promise<boolean>

/**
 * Repeats each piece of work until it is done, in turns, so that a large backlog holds up no other (D4).
 *
 * @param mayGoOn asked before each turn
 * @throws a refusal only at the end, so that it doesn't stop the other work (D6)
 */
export async function takeTurns(turns: readonly Turn[], mayGoOn: () => boolean): Promise<void> {
  const waiting = [...turns]
  let refusal: unknown
  while (waiting.length > 0 && mayGoOn()) {
    const turn = waiting.shift()!
    try {
      if (await turn()) waiting.push(turn)
    } catch (error) {
      if (!isRefusal(error)) throw error
      refusal ??= error
    }
  }
  if (refusal !== undefined) throw refusal
}
