import { useState } from 'react'
import { MillraceError } from 'millrace/errors'
import { count } from '../../parts/format.ts'

/** @param isPart there may be more */
export function runsOf(number: number, isPart = false): string {
  if (isPart) return `${count(number)}+ runs`
  return number === 1 ? '1 run' : `${count(number)} runs`
}

/** Keeps a cancellation from ending more runs than its question has named. */
export interface Recount {
  /** The count has grown once, so the question has to name it as a minimum. A busy job could otherwise never be stopped. */
  isGrowing: boolean
  /** Call it just before the cancellation. Throws the first time that there are more runs than were shown. */
  check(shown: number, countAgain: () => Promise<number>): Promise<void>
}

export function useRecount(): Recount {
  const [isGrowing, setGrowing] = useState(false)
  return {
    isGrowing,
    async check(shown, countAgain) {
      const now = isGrowing ? shown : await countAgain()
      if (now <= shown) return
      setGrowing(true)
      throw new MillraceError(
        'INVALID_INPUT',
        `Nothing was done, because there are now ${runsOf(now)}. Confirm again to include them, and any that join them until then.`,
      )
    },
  }
}
