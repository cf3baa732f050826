// Lookaround and backreferences don't fit into the states of pattern.ts. This tries one path after the other, as
// JavaScript does, but every step counts towards the budget.
import type { Part, Repeat, Syntax } from './pattern-syntax.ts'

/** Where each group has matched. */
type Captures = readonly ([start: number, end: number] | undefined)[]

/** What follows a part of the pattern. */
type Rest = (at: number, captures: Captures) => void

interface Search {
  points: readonly number[]
  spend(steps: number): void
  /** It reads to the left, as in a lookbehind. */
  backwards: boolean
  /** What is left to try; the last one comes first. Calls would overflow the stack with a long text. */
  paths: (() => void)[]
}

/** Each path holds some hundred bytes. */
const maxPaths = 100_000

/**
 * Whether a pattern matches anywhere in a text.
 *
 * @throws RangeError if that takes too long
 */
export function backtrack({ root, unicode }: Syntax, text: string, spend: Search['spend']): boolean {
  spend(text.length)
  const points = Array.from(unicode ? text : text.split(''), (character) => character.codePointAt(0)!)
  for (let at = 0; at <= points.length; at++)
    if (firstMatch({ points, spend, backwards: false, paths: [] }, root, at, []) !== null) return true
  return false
}

function firstMatch(search: Search, part: Part, at: number, captures: Captures): Captures | null {
  let found: Captures | null = null
  tryLater(search, part, at, captures, (_, matched) => {
    found = matched
    search.paths.length = 0
  })
  while (search.paths.length > 0) search.paths.pop()!()
  return found
}

function tryLater(search: Search, part: Part, at: number, captures: Captures, rest: Rest): void {
  search.spend(search.paths.length > maxPaths ? Infinity : 2 + captures.length / 2)
  search.paths.push(() => step(search, part, at, captures, rest))
}

function step(search: Search, part: Part, at: number, captures: Captures, rest: Rest): void {
  const { points, backwards } = search
  switch (part.kind) {
    case 'character': {
      const point = points[backwards ? at - 1 : at]
      if (point !== undefined && part.accepts(point)) rest(backwards ? at - 1 : at + 1, captures)
      return
    }
    case 'assertion':
      if (part.holds(points[at - 1] ?? -1, points[at] ?? -1)) rest(at, captures)
      return
    case 'sequence':
      return inSequence(search, part.parts, 0, rest)(at, captures)
    case 'choice':
      for (const way of part.parts.toReversed()) tryLater(search, way, at, captures, rest)
      return
    case 'repeat':
      return repeating(search, part, 0, rest)(at, captures)
    case 'group':
      return tryLater(search, part.part, at, captures, (end, inner) => {
        search.spend(1 + Math.max(part.number, inner.length) / 2)
        const all = [...inner]
        all[part.number] = backwards ? [end, at] : [at, end]
        rest(end, all)
      })
    case 'look': {
      const found = firstMatch({ ...search, backwards: part.behind, paths: [] }, part.part, at, captures)
      if ((found === null) === part.negated) rest(at, found ?? captures)
      return
    }
    case 'reference': {
      const wanted = points.slice(...(captures[part.number] ?? [0, 0]))
      const start = backwards ? at - wanted.length : at
      search.spend(wanted.length / 4)
      if (wanted.every((point, index) => point === points[start + index]))
        rest(backwards ? start : at + wanted.length, captures)
    }
  }
}

function inSequence(search: Search, parts: readonly Part[], done: number, rest: Rest): Rest {
  if (done === parts.length) return rest
  const part = parts.at(search.backwards ? -1 - done : done)!
  return (at, captures) => tryLater(search, part, at, captures, inSequence(search, parts, done + 1, rest))
}

function repeating(search: Search, repeat: Repeat, done: number, rest: Rest): Rest {
  if (done === repeat.most) return rest
  const mayEnd = done >= repeat.least
  const [from, to] = repeat.groups
  return (at, captures) => {
    if (mayEnd && !repeat.lazy) search.paths.push(() => rest(at, captures))
    // each round begins without the captures of the last, and an optional one has to take something
    const cleared = from === to ? captures : [...captures].fill(undefined, from, to)
    tryLater(search, repeat.part, at, cleared, (end, inner) => {
      search.spend(1)
      if (!mayEnd || end !== at) repeating(search, repeat, done + 1, rest)(end, inner)
    })
    if (mayEnd && repeat.lazy) search.paths.push(() => rest(at, captures))
  }
}
