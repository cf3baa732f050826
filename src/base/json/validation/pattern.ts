import { backtrack } from './backtrack.ts'
import type { Spend } from './check.ts'
import { isWord, parsePattern, type Part, type Repeat, type Syntax } from './pattern-syntax.ts'

/**
 * Regular expressions that take bounded time for any pattern and any text. JavaScript's engine tries one path after
 * the other, which takes years for `^(a+)+$` and forty letters. This one follows all paths at once, one character
 * at a time, in linear time. Source: R. Cox, "Regular Expression Matching Can Be Simple And Fast".
 */
export interface Pattern {
  readonly source: string
  test(text: string): boolean
}

/**
 * A state of the pattern. From here, a match continues to all next states, with or without taking a character.
 */
interface State {
  next: State[]
  /** Takes a character that it accepts. */
  accepts: ((point: number) => boolean) | undefined
  /**
   * Takes no character, but only holds between certain characters; -1 stands for the beginning and the end.
   */
  holds: ((before: number, after: number) => boolean) | undefined
  /** The round in which it was last reached. */
  round: number
  id: number
}

/**
 * How many steps of the budget a state costs, because it takes memory: about as many as it has bytes.
 */
const stateSteps = 100

/** The same for a Unicode property, such as `\p{L}`, which JavaScript expands to hundreds of ranges. */
const propertySteps = 20_000

/**
 * Compiles a regular expression of JavaScript.
 *
 * @param spend called with the amount of work, and throws if it is too much
 * @throws SyntaxError if it is invalid
 */
export function createPattern(source: string, spend: Spend): Pattern {
  spend((source.match(/\\p\{/gi)?.length ?? 0) * propertySteps)
  const syntax = parsePattern(source)
  if (syntax.isRegular) return linearPattern(syntax, spend)
  spend(syntax.tokenCount * stateSteps)
  return { source: syntax.source, test: (text) => backtrack(syntax, text, spend) }
}

/** Creates the states that lead to `end`, and returns the first. */
function statesOf(root: Part, end: State, spend: Spend): State {
  let made = 0
  // all of one form, and no larger than need be: there may be many thousands
  function state(next: State[], accepts?: State['accepts'], holds?: State['holds']): State {
    spend(stateSteps)
    return { next, accepts, holds, round: 0, id: made++ }
  }

  function before(next: State, part: Part): State {
    switch (part.kind) {
      case 'character':
        return state([next], part.accepts)
      case 'assertion':
        return state([next], undefined, part.holds)
      case 'sequence':
        return part.parts.reduceRight(before, next)
      case 'choice':
        return state(part.parts.map((way) => before(next, way)))
      case 'group':
        return before(next, part.part)
      default:
        return repeated(next, part as Repeat)
    }
  }

  function repeated(next: State, { part, least, most }: Repeat): State {
    let first = next
    if (most === Infinity) {
      first = state([next])
      first.next.push(before(first, part))
    } else for (let count = least; count < most; count++) first = state([next, before(first, part)])
    for (let count = 0; count < least; count++) {
      // an empty part creates no state
      spend(1)
      first = before(first, part)
    }
    return first
  }

  return before(end, root)
}

/** The states that a text has led to. It remembers where each ASCII character has led from here. */
interface StateSet {
  ways: readonly State[]
  before: number
  /** The work of getting here. It is spent each time, so that no result depends on what is remembered. */
  steps: number
  /** Whether the pattern matches; null: that depends on the rest of the text. */
  matches: boolean | null
  /** By the character's code; 128 is the end of the text. Null: this set isn't remembered. */
  next: (StateSet | undefined)[] | null
}

/** How many sets a pattern remembers, and how many all patterns do together. Each takes about 1 KB. */
const [maxSets, maxOfAll] = [200, 5000]
/** Once the memory is full, it is emptied after so many texts that found no room. */
const maxMisses = 500_000
/** The sets of each pattern, by its first state. */
let memory = { sets: new WeakMap<State, Map<string, StateSet>>(), size: 0, misses: 0 }

function linearPattern({ source, root, unicode }: Syntax, spend: Spend): Pattern {
  const end: State = { next: [], accepts: undefined, holds: undefined, round: 0, id: -1 }
  const start = statesOf(root, end, spend)
  /** A stack of the states that are left to visit. It is used again, to allocate less for each character. */
  const open: State[] = []
  let round = 0

  function advance({ ways: last, before }: StateSet, point: number): StateSet {
    // a match may begin anywhere
    open[0] = start
    let top = 1
    for (const way of last) open[top++] = way
    const ways: State[] = []
    let steps = 1
    let asked = 0
    round++
    while (top > 0) {
      const way = open[--top]!
      if (way.round === round) continue
      // many states no longer fit into the processor's cache
      steps += steps > 64 ? 1 : 0.25
      way.round = round
      // whoever tests a text has paid for a few steps
      if (way === end)
        return { ways: [], before: point, steps: Math.max(0, steps - 3), matches: true, next: null }
      if (way.accepts === undefined) {
        if (way.holds?.(before, point) !== false) for (const next of way.next) open[top++] = next
        continue
      }
      // beyond ASCII, each state asks a RegExp
      if (point > 127 && ++asked > 2) steps += steps > 64 ? 5 : 1.5
      if (point >= 0 && way.accepts(point)) ways.push(way.next[0]!)
    }
    return { ways, before: point, steps, matches: point >= 0 ? null : false, next: null }
  }

  return {
    source,
    test(text) {
      const known = memory.sets.get(start) ?? new Map<string, StateSet>()
      if (known.size === 0) memory.sets.set(start, known)
      let at = known.get('') ?? { ways: [], before: -1, steps: 0, matches: null, next: null }
      if (at.next === null && hasRoom(known)) remember(known, '', at)
      for (let index = 0; at.matches === null;) {
        const point = index < text.length ? (unicode ? text.codePointAt(index)! : text.charCodeAt(index)) : -1
        const slot = point < 0 ? 128 : point < 128 ? point : 129
        const { next } = at
        at = next?.[slot] ?? advance(at, point)
        if (at.next === null && next !== null && slot <= 128 && at.ways.length <= 32 && hasRoom(known)) {
          at = next[slot] = remember(known, nameOf(at), at)
        }
        spend(at.steps)
        index += point > 0xffff ? 2 : 1
      }
      return at.matches
    },
  }
}

/** Sets of one name continue alike: assertions only ask whether the last character belongs to a word. */
function nameOf({ ways, before, steps, matches }: StateSet): string {
  return `${steps} ${matches} ${isWord(before)} ${ways.map(({ id }) => id).join()}`
}

function hasRoom(known: Map<string, StateSet>): boolean {
  if (memory.size < maxOfAll) return known.size < maxSets
  if (++memory.misses > maxMisses) memory = { sets: new WeakMap(), size: 0, misses: 0 }
  return false
}

/** Returns the remembered set of that name, which is the given one if there was none. */
function remember(known: Map<string, StateSet>, name: string, set: StateSet): StateSet {
  if (!known.has(name)) {
    memory.size++
    set.next = []
    known.set(name, set)
  }
  return known.get(name)!
}
