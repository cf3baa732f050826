import { describe, it } from 'vitest'
import { extent } from './extent.ts'

/** Under its own name, the linter would take each call below for a test. */
const declareCase = it

/** Vitest's `it`, for the cases of one way. */
export type InTurn = Pick<typeof it, 'each' | 'for'> & {
  (title: string, test: () => unknown): void
  (title: string, options: object, test: () => unknown): void
  /** For a case that differs between the ways, or that only some of them declare. It takes no turn. */
  inEveryWay: typeof it
}

/**
 * Like `describe.for`, for cases that are repeated in several ways. The full form runs each case in every way. In the short
 * form the ways take turns, so each case runs once, and each way gets its share. A row of a table counts as a case.
 */
export function describeInTurns<Way>(
  ways: readonly Way[],
  title: string,
  declare: (way: Way, it: InTurn) => void,
): void {
  let casesOfFirst: number | undefined
  describe.for(ways)(title, (way) => {
    const takers = extent(ways.length, 1)
    let cases = 0
    const hasTurn = (): boolean => cases++ % takers === ways.indexOf(way) % takers
    const inTurn = Object.assign(
      (...given: Parameters<typeof it>) => void (hasTurn() && declareCase(...given)),
      {
        each: (rows: unknown[]) => declareCase.each(rows.filter(hasTurn)),
        for: (rows: unknown[]) => declareCase.for(rows.filter(hasTurn)),
        inEveryWay: it,
      },
    )
    declare(way, inTurn as unknown as InTurn)
    // otherwise a case could be nobody's turn
    if (cases !== (casesOfFirst ??= cases))
      throw new Error('The ways declare different cases. Use `it.inEveryWay` for those.')
  })
}
